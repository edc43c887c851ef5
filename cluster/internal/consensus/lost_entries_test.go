package consensus

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
)

// The follower has entries 2 to 6 of term 4, and has applied those up to 4. A leader reveals a different entry.
func TestOnlyAConflictWithAnAppliedEntryStopsTheNode(t *testing.T) {
	for kind, request := range map[string]func(term, index uint64) any{
		"entry": func(term, index uint64) any {
			return &raft.AppendEntriesRequest{RPCHeader: leaderHeader(term), Term: term, PrevLogEntry: index - 1, PrevLogTerm: min(term, 4),
				Entries: []*raft.Log{{Index: index, Term: term}}}
		},
		"previous entry": func(term, index uint64) any {
			return &raft.AppendEntriesRequest{RPCHeader: leaderHeader(term), Term: term, PrevLogEntry: index, PrevLogTerm: term}
		},
		"snapshot": func(term, index uint64) any { return snapshotOf(term, index, term, "state") },
	} {
		for _, term := range []uint64{3, 5} { // a deposed leader and a new one
			for index := uint64(3); index <= 6; index++ {
				t.Run(fmt.Sprintf("%s %d of term %d", kind, index, term), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) {
						f := newFollower(t)
						var cause error
						f.filter.cfg.quarantine = func(err error) { cause = err }
						deliver := func(command any) error {
							response := make(chan raft.RPCResponse, 1)
							f.requests <- raft.RPC{Command: command, Reader: strings.NewReader("state"), RespChan: response}
							return (<-response).Error
						}
						f.append(4, 1, 1, 6, 4)

						var want error
						if term > 4 && index <= 4 {
							want = errDiverged
						}
						if err := deliver(request(term, index)); !errors.Is(err, want) || !errors.Is(cause, want) {
							t.Fatalf("got the response %v and the quarantine %v, want %v", err, cause, want)
						}
						if want != nil && (deliver(snapshotOf(5, 20, 5, "state")) == nil || !f.hasEntries(2, 6, 4)) {
							t.Error("the node did not keep its log")
						}
					})
				})
			}
		}
	}
}

// The new leader's request arrives while raft is still handling the old leader's commit index.
func TestConflictWithAnEntryThatIsBeingApplied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFollower(t)
		var cause error
		f.filter.cfg.quarantine = func(err error) { cause = err }
		f.append(4, 1, 1, 6, 2)
		resume := make(chan struct{})
		f.log.onRead = func(index uint64) {
			if index == 5 {
				<-resume
			}
		}
		for _, req := range []*raft.AppendEntriesRequest{
			{RPCHeader: leaderHeader(4), Term: 4, PrevLogEntry: 6, PrevLogTerm: 4, LeaderCommitIndex: 6},
			{RPCHeader: leaderHeader(5), Term: 5, PrevLogEntry: 2, PrevLogTerm: 4, Entries: []*raft.Log{{Index: 3, Term: 5}}},
		} {
			f.requests <- raft.RPC{Command: req, RespChan: make(chan raft.RPCResponse, 1)}
			synctest.Wait()
		}
		close(resume)
		synctest.Wait()
		if !errors.Is(cause, errDiverged) {
			t.Errorf("got %v, want %v", cause, errDiverged)
		}
	})
}
