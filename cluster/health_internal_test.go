package cluster

import "testing"

func TestQueuedEntriesDoNotMakeANodeReady(t *testing.T) {
	var progress commitProgress
	progress.leaderCommitted(100)
	if progress.behind(100, 100) == "" {
		t.Error("the node is ready although Raft has only queued the entries for the state machine")
	}
	progress.firstApplied.Store(true)
	if problem := progress.behind(100, 100); problem != "" {
		t.Errorf("got %q, want a ready node", problem)
	}
}
