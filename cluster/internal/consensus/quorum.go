package consensus

import (
	"github.com/hashicorp/raft"

	"github.com/semanode/sema/internal/lib/failpoint"
)

// followerAcks records the entries that each follower has written in the leader's term. Enough
// followers form a quorum without the leader, so a single slow disk delays nothing, even if it is the
// leader's. It is guarded by the mutex of [asyncLogStore].
type followerAcks struct {
	members []raft.Server // including the leader; constant while entries are pending
	term    uint64
	last    map[raft.ServerID]uint64 // the last index that each follower has written
}

func (f *followerAcks) acknowledged(id raft.ServerID, term, index uint64) {
	if term < f.term {
		return // another leader may have replaced the entry since
	}
	if f.last == nil || term > f.term {
		f.term = term
		f.last = map[raft.ServerID]uint64{}
	}
	f.last[id] = max(f.last[id], index)
}

// isQuorum reports whether a quorum has written an entry of this term, without the leader.
func (f *followerAcks) isQuorum(term, index uint64) bool {
	if term != f.term || failpoint.On(failpoint.SickLeader) {
		return false
	}
	return isMajority(f.members, func(id raft.ServerID) bool { return f.last[id] >= index })
}

// isMajority reports whether a majority of the voters among members satisfies counts.
func isMajority(members []raft.Server, counts func(raft.ServerID) bool) bool {
	voters := 0
	have := 0
	for _, s := range members {
		if s.Suffrage == raft.Voter {
			voters++
			if counts(s.ID) {
				have++
			}
		}
	}
	return have > voters/2
}
