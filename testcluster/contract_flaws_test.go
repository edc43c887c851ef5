package testcluster_test

import (
	"fmt"
	"maps"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/testcluster"
)

// flaw names a deliberate violation of the contract.
type flaw string

// flaws lists each flaw with a check that must detect it. Other checks may detect it too.
var flaws = []struct {
	flaw  flaw
	check string
}{
	{"an acquire is forgotten", "acquire/a free semaphore is acquired"},
	{"an acquire steals", "acquire/acquiring a held semaphore reports the holder and its times"},
	{"nobody is told who holds", "acquire/acquiring a held semaphore reports the holder and its times"},
	{"an owner enters again", "acquire/locks are not reentrant"},
	{"all names are one", "acquire/semaphores are independent"},
	{"tokens start anew with each name", "acquire/tokens increase across names and grants"},
	{"tokens fall", "acquire/exactly one concurrent acquire wins, and the others see the winner"},
	{"times are local", "acquire/a free semaphore is acquired"},

	{"a late hold is there for the taking", "overdue/an acquire reclaims it and must retry"},
	{"a late hold stands for good", "overdue/an acquire reclaims it and must retry"},
	{"holds end early", "overdue/an acquire reclaims it and must retry"},
	{"the forced are not named", "overdue/concurrent acquires reclaim it only once"},
	{"who was forced stays in the way", "overdue/any client can acquire it after it is reclaimed"},

	{"a touch shortens", "touch/it resets the deadline to a full TTL from now"},
	{"a touch is only said to have been", "touch/repeated renewals keep the lock for many TTLs"},
	{"a touch is a new hold", "touch/it resets the deadline to a full TTL from now"},
	{"a touch takes what is free", "touch/it fails for a free semaphore"},
	{"a touch never says no", "isolate/work is canceled when its lock is released"},
	{"a late touch comes too late", "touch/it renews an expired lock that has not been reclaimed"},
	{"anybody touches", "touch/it fails for another client's lock"},

	{"a release frees nothing", "release/it frees the semaphore"},
	{"a release frees anybody's", "release/releasing another client's lock fails and changes nothing"},
	{"a release of nothing fails", "release/releasing a free semaphore succeeds"},
	{"a release of another's is no error", "release/a repeated release does not free the next holder's lock"},

	{"a get invents", "get/it returns not found for a free semaphore"},
	{"a get does not see what is late", "overdue/it stays valid until an acquire reclaims it"},
	{"a get calls everything one's own", "get/it reports the holder to every client"},

	{"names are whatever one likes", "limits/names outside the limits are rejected"},
	{"names are short", "limits/names within the limits are accepted"},
	{"owners are whatever one likes", "limits/owners outside the limits are rejected"},
	{"owners are short", "limits/owners within the limits are accepted"},
	{"timeouts are whatever one likes", "limits/timeouts outside the limits are rejected"},
	{"timeouts are whole seconds", "limits/timeouts within the limits are accepted"},
	{"nobody is told what is invalid", "limits/a rejected request leaves the lock unchanged"},
	{"contexts are of no concern", "context/a get with a done context fails"},

	{"a wait is answered with nothing", "wait/a free semaphore is acquired immediately"},
	{"who holds need not wait", "wait/waiting for one's own lock leaves nothing behind"},
	{"who waits asks again and again", "wait/a release hands the lock directly to the next waiter"},
	{"who waits loses the place to who comes", "wait/waiters are served in FIFO order"},
	{"who waits is served before the deadline", "wait/an expired lock goes to the next waiter, but not before its deadline"},
	{"who left keeps the place", "wait/a canceled waiter leaves the queue"},
	{"who left has it all the same", "wait/a waiter canceled during a handover gets a definite outcome"},
	{"nobody is told the place", "wait/a waiter is notified of its position and the holder"},
	{"nobody is told how many wait", "wait/every client sees the number of waiters"},
	{"a fork is no other", "fork/a fork has its own locks"},
	{"a fork can do less", "fork/a fork implements the same interfaces as its parent"},
	{"a fork is elsewhere", "fork/concurrent Isolate calls on one Service run one at a time"},

	{"everybody is alone", "share/the smallest permit limit applies"},
	{"readers are writers", "share/readers and writers exclude each other"},
	{"released is released", "share/a released lock lasts exactly its minimum hold time"},
}

// Every flaw is detected by its check, and every check detects at least one flaw.
func TestContractFindsFlaws(t *testing.T) {
	t.Parallel()
	findings := map[string]int{} // number of findings by check
	for _, f := range flaws {
		var found map[string][]string
		t.Run(string(f.flaw), func(t *testing.T) {
			found = findFlaws(t, func() func() sema.Service {
				if slices.Contains(sessionFlaws, f.flaw) {
					return flawedSessions(f.flaw)
				}
				return newFake(f.flaw).newUser
			})
		})
		for check, failures := range found {
			findings[check] += len(failures)
		}
		if failures := found[f.check]; len(failures) > 0 {
			t.Logf("%s: %s", f.flaw, failures[0])
		} else {
			t.Errorf("%q is not found by %q; all that is found: %v", f.flaw, f.check, found)
		}
	}
	for _, check := range slices.Sorted(maps.Keys(findings)) {
		if findings[check] == 0 {
			t.Errorf("%q finds nothing, whatever is wrong", check)
		}
	}
	if len(findings) < 60 {
		t.Errorf("there were %d checks only", len(findings))
	}
}

// findFlaws runs every check in a bubble, and returns the failures by check name.
func findFlaws(t *testing.T, open func() func() sema.Service) map[string][]string {
	root, found := t.Name()+"/", map[string][]string{}
	var mu sync.Mutex
	testcluster.TestService(t, func(t *testing.T, check testcluster.Check) {
		synctest.Test(t, func(t *testing.T) {
			r := &recorder{TB: t}
			r.run(check, open())
			<-time.After(2 * maxExtraTime)
			mu.Lock()
			defer mu.Unlock()
			found[strings.ReplaceAll(strings.TrimPrefix(t.Name(), root), "_", " ")] = r.failures
		})
	})
	return found
}

// maxExtraTime is how long a flawed Service may keep working after a call has returned.
const maxExtraTime = time.Minute

// recorder is a testing.TB that records a check's failures without failing the test.
type recorder struct {
	testing.TB // for Context and other methods

	mu       sync.Mutex
	failures []string
}

// run runs a check in its own goroutine, so that Fatalf can exit it.
func (r *recorder) run(check testcluster.Check, open func() sema.Service) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		check(r, open)
	}()
	<-done
}

func (r *recorder) Errorf(format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.failures = append(r.failures, fmt.Sprintf(format, args...))
}

func (r *recorder) Fatalf(format string, args ...any) {
	r.Errorf(format, args...)
	runtime.Goexit()
}

func (r *recorder) Error(args ...any)    { r.Errorf("%s", fmt.Sprint(args...)) }
func (r *recorder) Skip(...any)          { runtime.Goexit() }
func (r *recorder) Skipf(string, ...any) { runtime.Goexit() }
func (r *recorder) Logf(string, ...any)  {}
func (r *recorder) Helper()              {}
