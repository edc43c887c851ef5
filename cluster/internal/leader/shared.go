package leader

import (
	"sync"
	"time"

	"github.com/semanode/sema/fsm"
)

// sharedQueues is the set of lock names that have waiters and are reserved or held with lock options, such as
// permits. One expiry may not free enough permits for the next waiter, so the leader scans these names
// once per tick instead of waiting for a single deadline.
type sharedQueues struct {
	nextScan time.Duration // on the host's monotonic clock; large sets are scanned less often

	mu    sync.Mutex
	names map[string]struct{}
}

func (s *sharedQueues) add(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.names == nil {
		s.names = map[string]struct{}{}
	}
	s.names[name] = struct{}{}
}

// take empties the set and returns its contents. The caller adds back the names that still have
// waiters, so a name that gains a waiter during the scan is not lost.
func (s *sharedQueues) take() map[string]struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	names := s.names
	s.names = nil
	return names
}

// sharedScanPauseFactor bounds the cost of scanning: the pause after a scan is this multiple of its
// duration.
const sharedScanPauseFactor = 10

// evictBlockers proposes to reclaim the expired holds that block a waiter. If reclaiming them would
// admit no waiter, it leaves them, because their holders may still renew.
func (l *Leader) evictBlockers() {
	clock := l.env.Clock
	began := clock.Monotonic()
	if began < l.sharedQueues.nextScan {
		return
	}
	now := l.clock.now()
	proposed := 0
	for name := range l.sharedQueues.take() {
		first, waits := l.env.Machine.InTheWay(name, now)
		if !waits {
			continue
		}
		l.sharedQueues.add(name)
		if first.Token != 0 && proposed < maxExpiries {
			proposed++ // if the queue is full, the next tick retries
			_ = l.enqueue(newProposal(fsm.Command{Kind: fsm.Expire, Name: name, Token: first.Token, Deadline: first.At, Wait: true}))
		}
	}
	l.sharedQueues.nextScan = began + sharedScanPauseFactor*(clock.Monotonic()-began)
}

// rescanAfterEviction triggers an immediate scan if a lock still has waiters after an eviction, because
// one entry reclaims only a limited number of holds.
func (l *Leader) rescanAfterEviction(c *fsm.Command, r *fsm.Result) {
	if c.Kind == fsm.Expire && c.Wait && r.Ended != 0 && r.Info.Waiting > 0 {
		l.contendedDeadlines.wake()
	}
}

// continueGrants proposes an entry if the last one reached its grant limit while a waiter could still
// be served; see [fsm.Machine.Unserved]. Any entry continues the work, but an idle cluster may have
// none.
func (l *Leader) continueGrants() {
	if l.env.Machine.Unserved() {
		_ = l.enqueue(newProposal(fsm.Command{Kind: fsm.Query})) // a full queue means that other entries follow
	}
}
