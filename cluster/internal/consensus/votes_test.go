package consensus

import (
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
)

// requestVote reports whether the follower votes for a candidate in term 4.
func (f *follower) requestVote(id string, log logEnd, transfer bool) bool {
	f.t.Helper()
	header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(id), Addr: []byte(id)}
	req := &raft.RequestVoteRequest{RPCHeader: header, Term: 4, LastLogTerm: log.term, LastLogIndex: log.index, LeadershipTransfer: transfer}
	return f.roundTrip(req).(*raft.RequestVoteResponse).Granted
}

// The follower's membership lacks n4, and its state ends with entry 5 of term 2.
func TestUnknownCandidateNeedsANewerLog(t *testing.T) {
	fills := map[string]func(*follower){
		"log":      func(f *follower) { f.append(2, 1, 1, 5, 1) },
		"snapshot": func(f *follower) { f.snapshot(2, 5, 2, "state") },
	}
	qualifies := map[logEnd]bool{
		{term: 1, index: 9}: false,
		{term: 2, index: 4}: false,
		{term: 2, index: 5}: false,
		{term: 2, index: 6}: true,
		{term: 3, index: 3}: true,
	}
	for name, fill := range fills {
		for log, want := range qualifies {
			synctest.Test(t, func(t *testing.T) {
				f := newFollower(t)
				fill(f)
				granted := f.requestVote("n4", log, true)
				endedTerm := f.raft.CurrentTerm() != 2
				if granted != want || endedTerm != want {
					t.Errorf("%s, candidate's log %+v: granted %v and ended the term %v, want %v", name, log, granted, endedTerm, want)
				}
			})
		}
	}
}

func TestUnknownCandidateDoesNotDeposeALiveLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFollower(t)
		f.append(2, 1, 1, 5, 1)
		if f.requestVote("n4", logEnd{term: 3, index: 9}, false) || f.raft.CurrentTerm() != 2 {
			t.Error("the candidate has ended the term of a leader that may have a lease")
		}
	})
}

func TestVoteIsRecordedForTheUnknownCandidateAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFollower(t)
		f.append(2, 1, 1, 5, 1)
		newer := logEnd{term: 3, index: 9}
		for _, id := range []string{"n4", "n5", "n1", "n2", "n3", "n4"} {
			granted := f.requestVote(id, newer, true)
			if granted != (id == "n4") {
				t.Errorf("%s: granted %v, want one vote for n4", id, granted)
			}
		}
	})
}
