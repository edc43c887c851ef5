// Package bubble runs tests in virtual time, and diagnoses tests in which that time is stuck.
package bubble

import (
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// Run runs a test in a synctest bubble, and prints a warning if virtual time stops advancing. That
// happens while a goroutine in the bubble waits for a mutex or for anything outside the bubble.
func Run(t *testing.T, test func(t *testing.T)) {
	t.Helper()
	var beats atomic.Int64
	var watcher sync.WaitGroup
	defer watcher.Wait()
	done := make(chan struct{})
	defer close(done)
	watcher.Go(func() { watchStandstill(t.Name(), &beats, done) })
	synctest.Test(t, func(t *testing.T) {
		beat := make(chan struct{})
		var beating sync.WaitGroup
		t.Cleanup(func() { // registered first, so it runs last
			close(beat)
			beating.Wait()
		})
		beating.Go(func() {
			for {
				select {
				case <-time.After(time.Second):
					beats.Add(1)
				case <-beat:
					return
				}
			}
		})
		test(t)
	})
}

// standstill is how long virtual time may be stuck, in real time, before the warning.
const standstill = 30 * time.Second

func watchStandstill(name string, beats *atomic.Int64, done <-chan struct{}) {
	ticker := time.NewTicker(standstill)
	defer ticker.Stop()
	for before := int64(-1); ; {
		select {
		case <-done:
			return
		case <-ticker.C:
		}
		now := beats.Load()
		if now == before {
			fmt.Fprintf(os.Stderr, "testcluster: %s: virtual time has not advanced for %v. The test is waiting while it holds a mutex, "+
				"waiting for real I/O (a socket, a subprocess), or looping forever. Run `kill -QUIT %d` for a stack dump\n",
				name, standstill, os.Getpid())
		}
		before = now
	}
}
