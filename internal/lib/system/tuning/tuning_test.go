package tuning

import (
	"runtime"
	"testing"
	"testing/synctest"

	"github.com/semanode/sema/internal/testutil"
)

// Without the floor, a process with a small heap collects at 4 MB.
func TestHeapFloorRaisesTheGoal(t *testing.T) {
	HeapFloor()
	HeapFloor() // is idempotent
	runtime.GC()
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	if stats.NextGC < 2*floorBytes || stats.NextGC > 4*floorBytes {
		t.Errorf("the next collection is at %d bytes, want a little more than %d", stats.NextGC, 2*floorBytes)
	}
}

func TestProcessors(t *testing.T) {
	before := runtime.GOMAXPROCS(4)
	t.Cleanup(func() { runtime.GOMAXPROCS(before) })
	for _, c := range []struct {
		n    int
		env  string
		want int
	}{
		{n: 3, env: "", want: 3},
		{n: 3, env: "2", want: 3},
		{n: 0, env: "2", want: 4},
		{n: 0, env: "", want: 2},
	} {
		t.Setenv("GOMAXPROCS", c.env) // the runtime reads it at the start only
		runtime.GOMAXPROCS(4)
		if Processors(c.n); runtime.GOMAXPROCS(0) != c.want {
			t.Errorf("Processors(%d) with $GOMAXPROCS=%q sets GOMAXPROCS to %d, want %d", c.n, c.env, runtime.GOMAXPROCS(0), c.want)
		}
	}
	runtime.GOMAXPROCS(1)
	if Processors(0); runtime.GOMAXPROCS(0) != 1 {
		t.Error("GOMAXPROCS was not kept at 1")
	}
}

// A node with a large heap uses all CPUs until the heap is small again.
func TestProcessorsByHeap(t *testing.T) { synctest.Test(t, testProcessorsByHeap) }

func testProcessorsByHeap(t *testing.T) {
	before := runtime.GOMAXPROCS(4)
	t.Cleanup(func() { runtime.GOMAXPROCS(before) })
	t.Setenv("GOMAXPROCS", "")
	changed := make(chan int)
	ProcessorsByHeap(t.Context(), 0, func(processors int) {
		select {
		case changed <- processors:
		case <-t.Context().Done():
		}
	})
	if runtime.GOMAXPROCS(0) != 2 {
		t.Errorf("with a small heap it sets GOMAXPROCS to %d, want 2", runtime.GOMAXPROCS(0))
	}
	large := make([]byte, largeBytes)
	runtime.GC()
	if n := testutil.Receive(t, "a change of GOMAXPROCS", changed); n != 4 {
		t.Errorf("with a large heap it sets GOMAXPROCS to %d, want 4", n)
	}
	runtime.KeepAlive(large)
	large = nil
	runtime.GC()
	if n := testutil.Receive(t, "a change of GOMAXPROCS", changed); n != 2 {
		t.Errorf("with a small heap again it sets GOMAXPROCS to %d, want 2", n)
	}
}

func TestProcessorsByHeapWithFixedNumber(t *testing.T) {
	before := runtime.GOMAXPROCS(4)
	t.Cleanup(func() { runtime.GOMAXPROCS(before) })
	for _, c := range []struct {
		n    int
		env  string
		want int
	}{{n: 3, want: 3}, {env: "4", want: 4}} {
		t.Setenv("GOMAXPROCS", c.env)
		runtime.GOMAXPROCS(4)
		began := runtime.NumGoroutine()
		ProcessorsByHeap(t.Context(), c.n, func(int) {})
		if runtime.GOMAXPROCS(0) != c.want || runtime.NumGoroutine() > began {
			t.Errorf("%d given, $GOMAXPROCS=%q: %d processors and %d goroutines more, want %d and none",
				c.n, c.env, runtime.GOMAXPROCS(0), runtime.NumGoroutine()-began, c.want)
		}
	}
}

func TestProcessorsByHeapHasHysteresis(t *testing.T) {
	before := runtime.GOMAXPROCS(0)
	t.Cleanup(func() { runtime.GOMAXPROCS(before) })
	p := &processorsByHeap{few: 1, all: 2}
	for i, c := range []struct {
		live    uint64
		changes bool
	}{{smallBytes, false}, {largeBytes - 1, false}, {largeBytes, true}, {smallBytes, false}, {smallBytes - 1, true}, {largeBytes - 1, false}} {
		if p.adjust(c.live) != c.changes {
			t.Errorf("step %d at %d bytes: changed %v, want %v", i, c.live, !c.changes, c.changes)
		}
	}
}
