// Package bubble runs tests in virtual time, and diagnoses tests in which that time is stuck.
package bubble

import (
	"cmp"
	"fmt"
	"os"
	"regexp"
	"runtime"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// Run runs a test in a synctest bubble, and prints a warning if virtual time stops advancing. The test may be waiting
// for a slow subprocess on purpose, so that is no failure.
func Run(t *testing.T, test func(t *testing.T)) {
	t.Helper()
	run(t, test, false)
}

// RunWithoutIO is like Run, but ends the test binary with a failure if virtual time stalls on real I/O.
func RunWithoutIO(t *testing.T, test func(t *testing.T)) {
	t.Helper()
	run(t, test, true)
}

func run(t *testing.T, test func(t *testing.T), failOnIO bool) {
	t.Helper()
	var beats atomic.Int64
	var id atomic.Value // the bubble's number in stack dumps, as a string
	var watcher sync.WaitGroup
	defer watcher.Wait()
	done := make(chan struct{})
	defer close(done)
	watcher.Go(func() { watch(t.Name(), &id, &beats, failOnIO, done) })
	synctest.Test(t, func(t *testing.T) {
		if m := header.FindSubmatch(debug.Stack()); m != nil {
			id.Store(string(m[2]))
		}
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

const (
	tick         = 500 * time.Millisecond // real time between checks
	slowBeats    = 25                     // a bubble is inspected only if fewer virtual seconds pass in a tick
	stalledTicks = 6                      // samples that must show a wait for real I/O, net of those that do not
	warnTicks    = 60                     // ticks without progress before a warning
)

// watch counts ticks instead of measuring time, so a pause of the whole process counts only once.
func watch(name string, id *atomic.Value, beats *atomic.Int64, failOnIO bool, done <-chan struct{}) {
	for ticks, still, stalled := 1, 0, 0; ; ticks++ {
		select {
		case <-done:
			return
		case <-time.After(tick):
		}
		passed := beats.Swap(0)
		if still++; passed > 0 {
			still = 0
		} else if still%warnTicks == 0 {
			fmt.Fprintf(os.Stderr, "testcluster: %s: virtual time has not advanced for %v. The test is waiting while it holds a mutex, "+
				"is waiting for real I/O (see ExerciseOptions.RealTime), or is looping forever. Run `kill -QUIT %d` for a stack dump\n",
				name, warnTicks*tick, os.Getpid())
		}
		skipSample := stalled == 0 && ticks%4 != 0 // a sample stops all goroutines, so take few
		if !failOnIO || passed >= slowBeats || skipSample {
			stalled = 0
		} else if cause, stack := findExternalWait(allStacks(), id.Load()); cause == "" {
			stalled = max(stalled-1, 0) // a run with repeated I/O computes in between
		} else if stalled++; stalled == stalledTicks {
			// Failing only this test is unsafe: its cleanup, such as httptest.Server.Close, would use
			// channels of the abandoned bubble, which is a fatal error.
			fmt.Printf("--- FAIL: %s\n    testcluster: virtual time is stalled on real I/O: a goroutine is waiting for %s.\n"+
				"    Set ExerciseOptions.RealTime. The test binary must exit.\n\n%s\n", name, cause, stack)
			os.Exit(1)
		}
	}
}

// allStacks returns the stacks of all goroutines, or "" if there are too many.
func allStacks() string {
	buf := make([]byte, min(runtime.NumGoroutine()<<13+1<<20, 64<<20))
	if n := runtime.Stack(buf, true); n < len(buf) {
		return string(buf[:n])
	}
	return ""
}

// header matches the first line of a stack, and captures the goroutine's state and bubble.
var header = regexp.MustCompile(`^goroutine [^[]*\[([^,\]]*)[^\]]*, synctest bubble (\d+)`)

// notDurable corrects the states that Go 1.25.0 marks as durable because the goroutine's previous wait was.
var notDurable = strings.NewReplacer("[syscall (durable)", "[syscall", "[runnable (durable)", "[runnable")

// findExternalWait returns what a goroutine of a bubble is waiting for outside it, and that goroutine's
// stack. It returns "" if there is none, or if any goroutine of the bubble is computing or using a file.
func findExternalWait(stacks string, id any) (cause, stack string) {
	for s := range strings.SplitSeq(notDurable.Replace(stacks), "\n\n") {
		switch m := header.FindStringSubmatch(s); {
		case m == nil, m[2] != id, strings.Contains(m[1], "(durable)"), strings.HasPrefix(m[1], "sync."):
		case m[1] == "syscall" && strings.Contains(s, "os.(*Process).Wait("):
			cause = "a subprocess"
			stack = s
		case m[1] == "IO wait":
			cause = "a socket or pipe, possibly an idle connection or a listener"
			stack = s
		case m[1] == "select", strings.HasPrefix(m[1], "chan "):
			cause = cmp.Or(cause, "a channel that was created outside virtual time")
			stack = cmp.Or(stack, s)
		default:
			return "", ""
		}
	}
	return cause, stack
}
