package nodeconn

import (
	"sync"
	"time"

	"github.com/semanode/sema/internal/failpoint"
)

// slowCallValidFor is how long a slow call counts as a sign of load, as a multiple of its duration.
const slowCallValidFor = 4

// SlowCalls estimates how long calls wait in the leader's queue. Probes do not show that wait, and it is the same
// through every node, so the connections of a client share one estimate. It is safe for concurrent use. The zero value
// is ready to use, and a nil *SlowCalls records nothing.
type SlowCalls struct {
	mu        sync.Mutex
	took      time.Duration // the duration of recent slow calls
	lastEnded time.Time
	sustained bool // the last slow call followed another, so the cause is not a single stall or election
}

// Attach makes c use and update s. It must be called before c is used.
func (s *SlowCalls) Attach(c *Conn) { c.latency.calls = s }

// observe records the duration of a call.
func (s *SlowCalls) observe(took time.Duration) {
	if s == nil || took <= checkInterval {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	switch gap := now.Add(-took).Sub(s.lastEnded); {
	case gap < 0: // concurrent calls count as one
		s.took = max(took, s.took)
	case gap < slowCallValidFor*s.took: // acquires are slower than the releases between them
		s.sustained, s.took, s.lastEnded = true, max(took, s.took*7/8), now
	default:
		s.sustained, s.took, s.lastEnded = false, took, now
	}
}

// timeout returns how long a call can take while the leader has a backlog, or 0.
func (s *SlowCalls) timeout() time.Duration {
	if s == nil || failpoint.On(failpoint.ProbeLoop) {
		return 0
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.sustained || time.Since(s.lastEnded) > slowCallValidFor*s.took {
		return 0
	}
	return min(3*s.took, maxProbeTimeout)
}
