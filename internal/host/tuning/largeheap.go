package tuning

import (
	"context"
	"os"
	"runtime"
	"runtime/metrics"
	"time"
)

// A heap is large from largeBytes on, and stays so until it is below smallBytes. What counts is the
// live heap after the last collection, the 16 MB of [HeapFloor] included. Collecting 96 MB, which
// is a leader with 200,000 holds, takes some 200 ms.
const (
	largeBytes = 96 << 20
	smallBytes = 64 << 20
)

const adjustInterval = time.Second

// ProcessorsByHeap is [Processors] for a node, which also gets all processors while its heap is
// large, until ctx ends. It calls onChange with each new number. If n or $GOMAXPROCS sets a number,
// that stays.
//
// Go's collector uses a quarter of the processors. If there is only one, it occupies that for up to
// 10 ms at a time, in which no other goroutine runs: with a million holds, one cycle in a hundred
// took 20 ms. With more than one, the operating system divides the machine's processors among the
// threads, and goroutines wait less long.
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
	large    bool // whether the heap is
}

// adjust sets the number of processors for a heap of so many bytes, and reports whether it has
// changed.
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

// liveHeap returns how many bytes the last collection found in use.
func liveHeap() uint64 {
	sample := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(sample)
	if sample[0].Value.Kind() != metrics.KindUint64 {
		return 0 // this version of Go has no such metric
	}
	return sample[0].Value.Uint64()
}
