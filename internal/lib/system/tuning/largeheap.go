package tuning

import (
	"context"
	"os"
	"runtime"
	"runtime/metrics"
	"time"
)

// A heap counts as large once it reaches largeBytes, and until it falls below smallBytes. The size is
// that of the live heap after the last collection, including the 16 MB of [HeapFloor]. Collecting 96
// MB, the heap of a leader with 200,000 locks, takes about 200 ms.
const (
	largeBytes = 96 << 20
	smallBytes = 64 << 20
)

const adjustInterval = time.Second

// ProcessorsByHeap is like [Processors], but uses all CPUs while the heap is large. It monitors the
// heap until ctx is done, and calls onChange with each new value of GOMAXPROCS. A value set by n or
// $GOMAXPROCS is never changed.
//
// The garbage collector uses a quarter of GOMAXPROCS. If that is 1, the collector blocks all other
// goroutines for up to 10 ms at a time: with a million locks, one cycle in a hundred took 20 ms. With a
// higher value, the operating system shares the CPUs among the threads, and goroutines wait less.
func ProcessorsByHeap(ctx context.Context, n int, onChange func(processors int)) {
	all := runtime.GOMAXPROCS(0)
	Processors(n)
	p := &processorsByHeap{few: runtime.GOMAXPROCS(0), all: all}
	if n != 0 || os.Getenv("GOMAXPROCS") != "" || p.few == p.all {
		return
	}
	go func() { // ends with ctx
		ticker := time.NewTicker(adjustInterval)
		defer ticker.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-ticker.C:
				if p.adjust(liveHeap()) {
					onChange(runtime.GOMAXPROCS(0))
				}
			}
		}
	}()
}

type processorsByHeap struct {
	few, all int
	large    bool // whether the heap currently counts as large
}

// adjust sets GOMAXPROCS for a live heap of the given size in bytes, and reports whether it changed.
func (p *processorsByHeap) adjust(live uint64) bool {
	switch {
	case !p.large && live >= largeBytes:
		runtime.GOMAXPROCS(p.all)
	case p.large && live < smallBytes:
		runtime.GOMAXPROCS(p.few)
	default:
		return false
	}
	p.large = !p.large
	return true
}

// liveHeap returns the size of the live heap after the last collection.
func liveHeap() uint64 {
	sample := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(sample)
	if sample[0].Value.Kind() != metrics.KindUint64 {
		return 0 // this version of Go has no such metric
	}
	return sample[0].Value.Uint64()
}
