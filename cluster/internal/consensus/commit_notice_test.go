package consensus

import (
	"testing"

	"github.com/hashicorp/raft"
)

func TestCommitNoticeCoversOnlyTheLastCommittedEntry(t *testing.T) {
	var n commitNotices
	accept := func(index uint64) {
		n.accepted(&raft.AppendEntriesRequest{Term: 3, PrevLogEntry: index - 1, Entries: []*raft.Log{{Index: index, Term: 2}}})
	}
	n.lastSent.Store(8)
	accept(7)
	if n.take(7) != nil {
		t.Error("got a notice, although another entry is in flight")
	}
	accept(8)
	if n.take(7) != nil {
		t.Error("got a notice for an entry that is not committed")
	}
	got := n.take(9)
	if got == nil || got.Term != 3 || got.PrevLogEntry != 8 || got.PrevLogTerm != 2 || got.LeaderCommitIndex != 8 || got.Entries != nil {
		t.Errorf("got %+v, want a request of term 3 that commits entry 8 of term 2", got)
	}
	if n.take(9) != nil {
		t.Error("got the same notice twice")
	}
}
