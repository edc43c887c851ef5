package consensus

import (
	"slices"
	"strconv"

	"github.com/hashicorp/raft"
)

// This file decides which candidates take part in an election while the nodes disagree about the membership.

// logEnd identifies the last entry of a log.
type logEnd struct{ term, index uint64 }

func (e logEnd) isNewerThan(other logEnd) bool {
	if e.term != other.term {
		return e.term > other.term
	}
	return e.index > other.index
}

// endOfLog returns the last entry in r's log or snapshot. It does not read the disk.
func endOfLog(r *raft.Raft) logEnd {
	stats := r.Stats()
	log := logEnd{term: stat(stats, "last_log_term"), index: stat(stats, "last_log_index")}
	snapshot := logEnd{term: stat(stats, "last_snapshot_term"), index: stat(stats, "last_snapshot_index")}
	if snapshot.index > log.index {
		return snapshot
	}
	return log
}

// stat returns a number from the result of [raft.Raft.Stats], which is the only source of some.
func stat(stats map[string]string, key string) uint64 {
	n, _ := strconv.ParseUint(stats[key], 10, 64) // raft has formatted it
	return n
}

// voterIDs returns the voters of r's latest membership, which may be uncommitted.
func voterIDs(r *raft.Raft) []raft.ServerID {
	var ids []raft.ServerID
	for _, s := range r.GetConfiguration().Configuration().Servers {
		if s.Suffrage == raft.Voter {
			ids = append(ids, s.ID)
		}
	}
	return ids
}

// idForVote returns the ID under which raft is to consider a candidate.
//
// Raft rejects a candidate that is not a voter in this node's membership. But a newer log may contain the change that
// made it one, and this node can catch up only from a leader, whose election may need its vote. Such a candidate
// borrows a voter's ID, which raft uses only for that check.
//
// The log must be strictly newer. A removed node can have the same log as the members, and would depose their leader
// if a late request to take over reached it. For a removed node with a newer log, see [Transport.isVoter].
func (f *rpcFilter) idForVote(candidate []byte, candidateLog logEnd) []byte {
	node := f.node.Load()
	if node == nil {
		return candidate
	}
	voters := voterIDs(node.Raft)
	isUnknown := len(voters) > 0 && !slices.Contains(voters, raft.ServerID(candidate))
	if isUnknown && candidateLog.isNewerThan(endOfLog(node.Raft)) {
		return []byte(voters[0])
	}
	return candidate
}

// isVoter reports whether this node, whose ID is self, is a voter in its own membership. Only a voter may request
// votes.
//
// Raft makes any node a candidate that receives a request to take over, even one that has stored its own removal since
// the request was sent. The members cannot reject it if its log is newer than theirs. But such a log contains every
// removal that they have committed, so the candidate can detect that it was removed.
func (t *Transport) isVoter(self []byte) bool {
	r := t.raft.Load() // nil if raft campaigns before New has stored it, which it does only as a voter
	return r == nil || slices.Contains(voterIDs(r), raft.ServerID(self))
}
