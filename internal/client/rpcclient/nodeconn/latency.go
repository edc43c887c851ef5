package nodeconn

import (
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/semanode/sema/internal/client/retry"
	"github.com/semanode/sema/internal/lib/failpoint"
)

const (
	// loadValidFor is how long a slow response counts as a sign of load. While calls are pending, it is measured
	// again after a third to two thirds of this time.
	loadValidFor = 15 * time.Second
	// idleLatency is the longest response time that shows at once that a node is no longer busy.
	idleLatency = 20 * time.Millisecond
)

// latency estimates how long a live node takes to respond. A probe involves neither Raft nor the disk, so its time is
// the distance plus the wait for a CPU at both ends. It is safe for concurrent use.
type latency struct {
	base    atomic.Int64 // the probe timeout without load, a time.Duration; it only decreases during a connection
	waiters atomic.Int64 // see AddWaiters

	mu         sync.Mutex
	recent     time.Duration // the response time under the current load
	last       time.Duration // the response time of the last probe, which is all that waiters allow for
	abandoned  bool          // calls have left the node since its last timely probe
	measuredAt time.Time
	dueAt      time.Time        // when to measure again if recent is slow
	calls      *retry.SlowCalls // may be nil
}

// connected starts the estimate for a new connection from the time until the node's first bytes.
func (l *latency) connected(handshake time.Duration) {
	l.base.Store(int64(min(max(retry.MinProbeTimeout, 4*handshake), retry.MaxDistanceTimeout)))
	l.atLeast(handshake)
}

// atLeast records how long a handshake or an incomplete probe has taken. That counts as the response time until the next
// measurement. Without it, clients that connect to a busy node would leave it again before any probe could complete.
func (l *latency) atLeast(waited time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.recent, l.last = max(waited, l.current()), l.lastProbe()
	l.measuredAt = time.Now()
	l.dueAt = time.Time{}
}

// limitBase lowers the base timeout after a fast response. That takes one round trip, and a handshake at least two.
func (l *latency) limitBase(took time.Duration) {
	if limit := int64(max(retry.MinProbeTimeout, 8*took)); limit < l.base.Load() {
		l.base.Store(limit)
	}
}

// observe records the response time of a probe.
func (l *latency) observe(took time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.limitBase(took)
	before := l.current()
	now := time.Now()
	l.recent = took
	l.last = took
	if took < retry.WaiterProbeTimeout {
		l.abandoned = false
	}
	l.measuredAt = now
	l.dueAt = now.Add(loadValidFor/3 + rand.N(loadValidFor/3))
	if took > idleLatency && took < before/2 { // response times vary widely under load
		l.recent = before / 2
	}
	if !isSlow(before) {
		l.dueAt = now // one slow response may be due to a pause, which must not delay the next failover
	}
}

// abandon records that the pending calls have left the node because it was silent.
func (l *latency) abandon() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.abandoned = true
}

// isSlow reports whether a response time calls for more than the minimum timeout.
func isSlow(took time.Duration) bool { return 4*took > retry.MinProbeTimeout }

// current returns recent, or 0 if it is outdated. l.mu must be held.
func (l *latency) current() time.Duration {
	if l.recent == 0 || time.Since(l.measuredAt) > loadValidFor {
		return 0
	}
	return l.recent
}

// lastProbe is like current for last.
func (l *latency) lastProbe() time.Duration { return min(l.last, l.current()) }

// isDue reports whether the node should be probed only to update the estimate.
func (l *latency) isDue() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if isSlow(l.current()) && !time.Now().Before(l.dueAt) && processDelay() == 0 && l.calls.Backlog() == 0 {
		l.dueAt = time.Now().Add(loadValidFor)
		return true
	}
	return l.waiters.Load() > 0 && l.lastProbe() >= retry.WaiterProbeTimeout // their long timeout must end with its cause
}

// probeTimeout returns how long a probed node has to send any byte.
func (l *latency) probeTimeout() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	timeout := max(retry.MinProbeTimeout, time.Duration(l.base.Load()), l.loadTimeout())
	switch {
	case l.waiters.Load() == 0:
		return timeout
	case l.lastProbe() < retry.WaiterProbeTimeout, !l.abandoned:
		return min(timeout, retry.WaiterProbeTimeout)
	}
	// The waiters have found no faster node. If they kept leaving, they would never receive a grant.
	return max(timeout, min(2*l.last, retry.MaxResponseTime))
}

// loadTimeout returns how long a response can take under the current load. l.mu must be held.
func (l *latency) loadTimeout() time.Duration {
	if failpoint.On(failpoint.ProbeLoop) {
		return 0
	}
	return max(min(max(4*l.current(), l.calls.Backlog()/3), retry.MaxLoadTimeout), min(4*processDelay(), retry.MaxLagTimeout))
}

// usualSilence returns how long load may delay a response, in whole checks beyond the first. Probing sooner would only
// add to that load.
func (l *latency) usualSilence() (checks int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return max(0, int(max(l.loadTimeout(), min(l.calls.Backlog()*2/3, retry.MaxSilence))/retry.CheckInterval)-1)
}

// toleratedSilence is like usualSilence, but leaves waiters the time to reach another node.
func (l *latency) toleratedSilence() (checks int) {
	if l.waiters.Load() > 0 {
		return 0
	}
	return l.usualSilence()
}
