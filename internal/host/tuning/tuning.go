// Package tuning sets up the Go runtime for a process of Sema's own: a node or a benchmark. Its
// settings affect the whole process, so a program that embeds a node or a client does without them.
// docs/architecture.md has the reasons.
package tuning

import (
	"os"
	"runtime"
)

// Processors sets how many processors run goroutines at the same time: n or, if n is 0, half of
// those that the machine has, unless $GOMAXPROCS says how many. A node passes every command from
// goroutine to goroutine, and computes little. With a processor to spare, each such hand-over wakes
// a thread, which costs more than the work itself. And the kernel needs processors for network and
// disk.
func Processors(n int) {
	if n == 0 && os.Getenv("GOMAXPROCS") == "" {
		n = max(1, runtime.GOMAXPROCS(0)/2)
	}
	if n > 0 {
		runtime.GOMAXPROCS(n)
	}
}

// heapFloor is never written to, so it takes address space but no memory.
var heapFloor []byte

// floorBytes is the size of heapFloor. Go collects when the heap has doubled, so the heap is at
// least twice this size before each collection. A larger one would no longer fit into the
// processor's caches.
const floorBytes = 16 << 20

// HeapFloor makes Go collect a small heap less often. By default Go collects whenever a heap of up
// to 2 MB has grown to 4 MB; for a node with few holds under load that is many times per second.
// The collector counts the floor as live memory ("ballast", Twitch's engineering blog, April 2019),
// so it starts only when up to 32 MB are in use. A heap of hundreds of megabytes is hardly
// affected. $GOGC still sets how much garbage there may be in proportion.
func HeapFloor() {
	if heapFloor == nil {
		heapFloor = make([]byte, floorBytes)
	}
}
