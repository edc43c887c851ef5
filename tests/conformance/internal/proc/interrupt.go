//go:build linux

package proc

import (
	"os"
	"os/signal"
	"sync"
	"syscall"
)

// running holds the processes that have been started and not yet killed.
var running = struct {
	sync.Mutex
	processes map[*Process]bool
}{processes: map[*Process]bool{}}

// KillAllOnInterrupt makes SIGINT and SIGTERM kill every child's process group and then exit.
//
// Pdeathsig is not enough: it does not reach grandchildren, and a node may lose it when it executes itself again. A
// surviving "semanode lock" would keep retrying its ports and join a queue of a later run.
func KillAllOnInterrupt() {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM)
	go func() {
		sig := <-signals
		running.Lock() // never unlocked, so that no other process starts
		for p := range running.processes {
			_ = p.signal(syscall.SIGKILL) // it may have exited
		}
		os.Exit(128 + int(sig.(syscall.Signal)))
	}()
}
