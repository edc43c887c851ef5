package host

import (
	"runtime"
	"time"
)

// schedulerDelay measures how long a runnable goroutine waits for a CPU. It averages several yields, because the
// scheduler's queues are uneven.
func schedulerDelay() time.Duration {
	const yields = 3
	start := time.Now()
	for range yields {
		runtime.Gosched()
	}
	return time.Since(start) / yields
}
