package nodeconn

import (
	"runtime"
	"sync/atomic"
	"time"
)

// A process that lacks CPU time reads its responses late, and must not blame its nodes for that. Probes and new
// connections would only make it worse. All connections share the measurement, because it belongs to the process.

const (
	// minLag is the shortest wait for a CPU that counts as lag.
	minLag = 25 * time.Millisecond
	// lagValidFor is how long the longest recent wait is remembered.
	lagValidFor = 5 * time.Second
	// lagsPerResponse is roughly how often a request and its response wait for a CPU in this process.
	lagsPerResponse = 4
)

type lag struct {
	wait time.Duration
	at   time.Time
}

var recentLag atomic.Pointer[lag]

// measureLag lets the process run the goroutines that are ready, which may have a response to deliver, and records how
// long that took. A timer alone does not reveal lag, because its goroutine runs ahead of the others.
func measureLag() {
	began := time.Now()
	runtime.Gosched()
	if wait := time.Since(began); wait >= minLag && lagsPerResponse*wait > processDelay()/2 {
		recentLag.Store(&lag{wait, time.Now()})
	}
}

// processDelay returns by how much the recent lag of this process delays a response.
func processDelay() time.Duration {
	if l := recentLag.Load(); l != nil && time.Since(l.at).Abs() < lagValidFor {
		return lagsPerResponse * l.wait
	}
	return 0
}
