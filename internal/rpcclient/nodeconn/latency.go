package nodeconn

import (
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/semanode/sema/internal/failpoint"
	"github.com/semanode/sema/internal/retry"
)

const (
	// minProbeTimeout is how long a nearby, idle node has to respond to a probe.
	minProbeTimeout = 400 * time.Millisecond
	// maxBaseTimeout limits the timeout that a node gets for its distance.
	maxBaseTimeout = 2 * time.Second
	// maxSilence and maxLoadTimeout limit the silence before a probe and the probe's timeout, so that leaving a busy node
	// that freezes stays within the bound on availability.
	maxSilence, maxLoadTimeout = 5 * time.Second, 3 * time.Second
	// maxLagTimeout replaces those limits while this process lacks CPU time.
	maxLagTimeout = 8 * time.Second
	// loadValidFor is how long a slow response counts as a sign of load. While calls are pending, it is measured
	// again after a third to two thirds of this time.
	loadValidFor = 15 * time.Second
	// idleLatency is the longest response time that shows at once that a node is no longer busy.
	idleLatency = 20 * time.Millisecond
)

// latency estimates how long a live node takes to respond. A probe involves neither Raft nor the disk, so its time is
// the distance plus the wait for a CPU at both ends. It is safe for concurrent use.
type latency struct {
	base atomic.Int64 // the probe timeout without load, a time.Duration; it only decreases during a connection

	mu         sync.Mutex
	recent     time.Duration // the response time under the current load
	measuredAt time.Time
	dueAt      time.Time        // when to measure again if recent is slow
	calls      *retry.SlowCalls // may be nil
}

// connected starts the estimate for a new connection from the time until the node's first bytes.
func (l *latency) connected(handshake time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.base.Store(int64(min(max(minProbeTimeout, 4*handshake), maxBaseTimeout)))
	l.recent, l.measuredAt, l.dueAt = max(handshake, l.current()), time.Now(), time.Time{} // it may only be starting up
}

// unanswered records that a probe has had no response for this long. That counts as its response time until the next
// measurement, so that timeouts grow with each failure even if the load keeps every probe from completing.
func (l *latency) unanswered(waited time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.recent, l.measuredAt, l.dueAt = max(waited, l.current()), time.Now(), time.Time{}
}

// limitBase lowers the base timeout after a fast response. That takes one round trip, and a handshake at least two.
func (l *latency) limitBase(took time.Duration) {
	if limit := int64(max(minProbeTimeout, 8*took)); limit < l.base.Load() {
		l.base.Store(limit)
	}
}

// observe records the response time of a probe.
func (l *latency) observe(took time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	before, now := l.current(), time.Now()
	l.limitBase(took)
	l.recent, l.measuredAt, l.dueAt = took, now, now.Add(loadValidFor/3+rand.N(loadValidFor/3))
	if took > idleLatency && took < before/2 { // response times vary widely under load
		l.recent = before / 2
	}
	if !isSlow(before) {
		l.dueAt = now // one slow response may be due to a pause, which must not delay the next failover
	}
}

// isSlow reports whether a response time calls for more than the minimum timeout.
func isSlow(took time.Duration) bool { return 4*took > minProbeTimeout }

// current returns recent, or 0 if it is outdated. l.mu must be held.
func (l *latency) current() time.Duration {
	if l.recent == 0 || time.Since(l.measuredAt) > loadValidFor {
		return 0
	}
	return l.recent
}

// isDue reports whether the node should be probed only to update the estimate. It returns true once per measurement,
// and not while there are other signs of load.
func (l *latency) isDue() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !isSlow(l.current()) || time.Now().Before(l.dueAt) || processDelay() > 0 || l.calls.Backlog() > 0 {
		return false
	}
	l.dueAt = time.Now().Add(loadValidFor)
	return true
}

// probeTimeout returns how long a probed node has to send any byte.
func (l *latency) probeTimeout() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return max(minProbeTimeout, time.Duration(l.base.Load()), l.loadTimeout())
}

// loadTimeout returns how long a response can take under the current load. l.mu must be held.
func (l *latency) loadTimeout() time.Duration {
	if failpoint.On(failpoint.ProbeLoop) {
		return 0
	}
	return max(min(max(4*l.current(), l.calls.Backlog()/3), maxLoadTimeout), min(4*processDelay(), maxLagTimeout))
}

// usualSilence returns how long load may delay a response, in whole checks beyond the first. Probing sooner would only
// add to that load.
func (l *latency) usualSilence() (checks int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return max(0, int(max(l.loadTimeout(), min(l.calls.Backlog()*2/3, maxSilence))/checkInterval)-1)
}
