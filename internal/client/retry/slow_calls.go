package retry

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/semanode/sema/internal/lib/failpoint"
)

const (
	// minSlowCall is the duration above which a call is slow.
	minSlowCall = 350 * time.Millisecond
	// slowCallValidFor is how long a slow call counts as a sign of load, as a multiple of its duration.
	slowCallValidFor = 4
	// maxBacklog limits the result of [SlowCalls.Backlog].
	maxBacklog = 8 * time.Second
)

// SlowCalls estimates how long calls wait in the leader's queue, so that timeouts can allow for it. A try that times
// out there only starts over at the end of the queue. SlowCalls is safe for concurrent use. The zero value is ready to
// use, and a nil *SlowCalls records nothing.
type SlowCalls struct {
	mu        sync.Mutex
	took      time.Duration // the duration of recent slow calls
	lastEnded time.Time
	sustained atomic.Bool // the last slow call followed another, so the cause is not a single stall or election
}

// Observe records the time until the response to a call that does not wait for a lock.
func (s *SlowCalls) Observe(took time.Duration) {
	if s == nil || took <= minSlowCall {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	switch gap := now.Add(-took).Sub(s.lastEnded); {
	case gap < 0: // concurrent calls count as one
		s.took = max(took, s.took)
	case gap < slowCallValidFor*s.took: // acquires are slower than the releases between them
		s.took = max(took, s.took*7/8)
		s.lastEnded = now
		s.sustained.Store(true)
	default:
		s.took = took
		s.lastEnded = now
		s.sustained.Store(false)
	}
}

// ObserveGrant is like Observe for an acquire that was granted. A fast one shows that the queue is short again. Other fast
// responses do not, because they may have bypassed it.
func (s *SlowCalls) ObserveGrant(took time.Duration) {
	if s != nil && took < minSlowCall/4 && s.sustained.Load() {
		s.sustained.Store(false)
	}
	s.Observe(took)
}

// Backlog returns how much longer than usual a call may take. It is 0 unless calls are slow.
func (s *SlowCalls) Backlog() time.Duration {
	if s == nil || !s.sustained.Load() || failpoint.On(failpoint.ProbeLoop) {
		return 0
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.lastEnded) > slowCallValidFor*s.took {
		return 0
	}
	return min(3*s.took, maxBacklog)
}
