package cluster

import (
	"context"
	"sync"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/core/apierror"
	"github.com/semanode/sema/internal/lib/wakeup"
)

// leaderWatcher tracks the current leader, and notifies goroutines that wait for a change.
type leaderWatcher struct {
	wakeup chan struct{} // signals that the leader may have changed

	mu          sync.Mutex
	leader      sema.Leader   // as last seen
	changed     chan struct{} // closed and replaced when leader changes
	respondedAt time.Time     // when leader last responded to a poll, or else when it became known
	failures    int           // polls since then that failed although leader was running
}

func newLeaderWatcher() *leaderWatcher {
	return &leaderWatcher{wakeup: make(chan struct{}, 1), changed: make(chan struct{})}
}

// wake makes [leaderCheck] check the current leader again. It never blocks.
func (w *leaderWatcher) wake() {
	wakeup.Signal(w.wakeup)
}

// set records the current leader, and notifies waiting goroutines if it has changed.
func (w *leaderWatcher) set(leader sema.Leader) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if leader != w.leader {
		w.leader = leader
		w.respondedAt = time.Now()
		w.failures = 0
		close(w.changed)
		w.changed = make(chan struct{})
	}
}

func (w *leaderWatcher) get() (leader sema.Leader, changed <-chan struct{}) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.leader, w.changed
}

// responded records that the leader has responded to a poll.
func (w *leaderWatcher) responded() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.respondedAt = time.Now()
	w.failures = 0
}

// lastResponse returns the time since which the current leader has not responded to a poll.
func (w *leaderWatcher) lastResponse() time.Time {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.respondedAt
}

// forwardingFailed records that a poll has failed although the leader was running.
func (w *leaderWatcher) forwardingFailed() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.failures++
}

// forwardingFailures returns the number of such polls since the last response.
func (w *leaderWatcher) forwardingFailures() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.failures
}

// AwaitLeader implements [dispatch.Leaders].
func (w *leaderWatcher) AwaitLeader(ctx context.Context, failed sema.Leader) (sema.Leader, error) {
	for {
		leader, changed := w.get()
		laterTerm := failed.Term != 0 && leader.Term > failed.Term
		if leader.ID != failed.ID || laterTerm {
			failed = sema.Leader{} // that term is over, so the same node is acceptable if it is re-elected
		}
		if leader.ID != "" && leader.ID != failed.ID {
			return leader, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return sema.Leader{}, apierror.FromContext(ctx)
		}
	}
}

// WaitLeader blocks until the node has a leader.
func (n *Node) WaitLeader(ctx context.Context) error {
	for {
		leader, changed := n.watcher.get()
		if leader.ID != "" {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-n.done:
			return n.closedError()
		}
	}
}
