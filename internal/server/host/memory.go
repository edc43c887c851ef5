package host

import (
	"runtime/debug"
	"sync"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

// GoShare is the fraction of the process's memory limit that the garbage collector should stay within.
// The rest is for memory that Go does not account for.
const GoShare = 0.9

// memoryPeriod is how long the limit is cached. Limits may change while the process runs.
const memoryPeriod = 5 * time.Second

// systemMemory caches how much memory this process may use.
type systemMemory struct {
	mu        sync.Mutex
	nextQuery time.Time
	bytes     uint64
}

func (m *systemMemory) read() uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	if now := time.Now(); !now.Before(m.nextQuery) {
		m.nextQuery = now.Add(memoryPeriod)
		m.bytes = available(memlimit.FromCgroup, memlimit.FromSystem, debug.SetMemoryLimit(-1))
	}
	return m.bytes
}

// available returns the smallest of the cgroup's limit, the machine's memory and GOMEMLIMIT, or 0 if
// none is known. It ignores a GOMEMLIMIT that is [GoShare] of one of the others, because that was
// derived from it.
func available(group, machine memlimit.Provider, goLimit int64) uint64 {
	var limit uint64
	for _, query := range []memlimit.Provider{group, machine} {
		if bytes, err := query(); err == nil && bytes > 0 && (limit == 0 || bytes < limit) {
			limit = bytes
		}
	}
	const none = 1 << 62 // Go uses the largest number for "no limit"
	if goLimit < none && (limit == 0 || float64(goLimit) < 0.99*GoShare*float64(limit)) {
		limit = uint64(goLimit)
	}
	return limit
}
