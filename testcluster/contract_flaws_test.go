package testcluster_test

import (
	"context"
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
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/testcluster"
)

// flaw names a deliberate violation of the contract.
type flaw string

// flaws lists each flaw with a check that must detect it. Other checks may detect it too.
var flaws = []struct {
	flaw  flaw
	check string
}{
	{"acquire is not stored", "acquire/a free semaphore is acquired"},
	{"acquire steals the lock", "acquire/acquiring a held semaphore reports the holder and its times"},
	{"rejection omits the owner", "acquire/acquiring a held semaphore reports the holder and its times"},
	{"locks are reentrant", "acquire/locks are not reentrant"},
	{"all names share one lock", "acquire/semaphores are independent"},
	{"tokens restart for each name", "acquire/tokens increase across names and grants"},
	{"tokens decrease", "acquire/exactly one concurrent acquire wins, and the others see the winner"},
	{"times are not UTC", "acquire/a free semaphore is acquired"},

	{"expired lock is granted without a reclaim", "overdue/an acquire reclaims it and must retry"},
	{"locks never expire", "overdue/an acquire reclaims it and must retry"},
	{"locks expire early", "overdue/an acquire reclaims it and must retry"},
	{"reclaim omits the old holder", "overdue/concurrent acquires reclaim it only once"},
	{"reclaim does not free the lock", "overdue/any client can acquire it after it is reclaimed"},

	{"renewal shortens the deadline", "touch/it resets the deadline to a full TTL from now"},
	{"renewal is not stored", "touch/repeated renewals keep the lock for many TTLs"},
	{"renewal resets CreatedAt", "touch/it resets the deadline to a full TTL from now"},
	{"renewal acquires a free lock", "touch/it fails for a free semaphore"},
	{"renewal never fails", "isolate/work is canceled when its lock is released"},
	{"late renewal fails", "touch/it renews an expired lock that has not been reclaimed"},
	{"any client can renew", "touch/it fails for another client's lock"},

	{"release has no effect", "release/it frees the semaphore"},
	{"any client can release", "release/releasing another client's lock fails and changes nothing"},
	{"release of a free lock fails", "release/releasing a free semaphore succeeds"},
	{"release of another client's lock succeeds", "release/a repeated release does not free the next holder's lock"},

	{"get reports a holder of a free lock", "get/it returns not found for a free semaphore"},
	{"get hides expired locks", "overdue/it stays valid until an acquire reclaims it"},
	{"get always reports ACQUIRED", "get/it reports the holder to every client"},

	{"names are not validated", "limits/names outside the limits are rejected"},
	{"long names are rejected", "limits/names within the limits are accepted"},
	{"owners are not validated", "limits/owners outside the limits are rejected"},
	{"long owners are rejected", "limits/owners within the limits are accepted"},
	{"TTLs are not validated", "limits/timeouts outside the limits are rejected"},
	{"TTLs must be whole seconds", "limits/timeouts within the limits are accepted"},
	{"validation error omits the field", "limits/a rejected request leaves the lock unchanged"},
	{"contexts are ignored", "context/a get with a done context fails"},

	{"wait returns an empty result", "wait/a free semaphore is acquired immediately"},
	{"holder skips the queue", "wait/waiting for one's own lock leaves nothing behind"},
	{"wait polls instead of queuing", "wait/a release hands the lock directly to the next waiter"},
	{"new waiter evicts the previous one", "wait/waiters are served in FIFO order"},
	{"waiter is served before the deadline", "wait/an expired lock goes to the next waiter, but not before its deadline"},
	{"canceled waiter stays queued", "wait/a canceled waiter leaves the queue"},
	{"canceled waiter keeps its grant", "wait/a waiter canceled during a handover gets a definite outcome"},
	{"waiter gets no position updates", "wait/a waiter is notified of its position and the holder"},
	{"get omits the queue length", "wait/every client sees the number of waiters"},
	{"fork shares its parent's locks", "fork/a fork has its own locks"},
	{"fork lacks optional interfaces", "fork/a fork implements the same interfaces as its parent"},
	{"fork uses different semaphores", "fork/concurrent Isolate calls on one Service run one at a time"},

	{"permits are ignored", "share/the smallest permit limit applies"},
	{"shared locks are exclusive", "share/readers and writers exclude each other"},
	{"minimum hold time is ignored", "share/a released lock lasts exactly its minimum hold time"},

	{"further names are ignored", "multi/a rejected request takes no name"},
	{"maximum hold time is ignored", "cutoff/renewals end at the maximum hold time, but the lease continues"},
	{"revocation ends the lease", "cutoff/a revocation ends renewals after its grace period, but not the lease"},
}

// Every flaw is detected by its check. The long tier runs all checks on all flaws, to verify that every
// check detects at least one.
func TestContractFindsFlaws(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	t.Parallel()
	findings := map[string]int{} // number of findings by check
	for _, f := range flaws {
		var found map[string][]string
		t.Run(string(f.flaw), func(t *testing.T) {
			found = findFlaws(t, testutil.Scale(f.check, ""), func() func() sema.Service {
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
			t.Errorf("%q is not detected by %q; all failures: %v", f.flaw, f.check, found)
		}
	}
	if !testutil.LongEnabled() {
		return
	}
	for _, check := range slices.Sorted(maps.Keys(findings)) {
		if findings[check] == 0 {
			t.Errorf("%q detects no flaw", check)
		}
	}
	if len(findings) < 60 {
		t.Errorf("only %d checks ran", len(findings))
	}
}

// lateService delays each acquire, as a busy machine would.
type lateService struct {
	sema.Service
	delay time.Duration
}

func (s lateService) Acquire(ctx context.Context, name, owner string, ttl time.Duration) (sema.Info, error) {
	time.Sleep(s.delay)
	return s.Service.Acquire(ctx, name, owner, ttl)
}

// A check whose lock expires too soon has proved nothing. It must be repeated, and must fail if that does not help.
func TestLateContractChecksAreRepeated(t *testing.T) {
	t.Parallel()
	for _, check := range []string{
		"touch/repeated renewals keep the lock for many TTLs",
		"overdue/it stays valid until an acquire reclaims it",
	} {
		for delay, wantFailure := range map[time.Duration]bool{time.Second: false, 5 * time.Second: true} {
			var found map[string][]string
			t.Run(delay.String(), func(t *testing.T) {
				found = findFlaws(t, check, func() func() sema.Service {
					f := newFake("")
					return func() sema.Service { return lateService{f.newUser(), delay} }
				})
			})
			failures, ran := found[check]
			inconclusive := len(failures) == 1 && strings.HasPrefix(failures[0], "inconclusive")
			switch {
			case !ran:
				t.Errorf("the check %q does not exist", check)
			case wantFailure && !inconclusive:
				t.Errorf("%s, with a delay of %v: got %q, want an inconclusive check", check, delay, failures)
			case !wantFailure && len(failures) > 0:
				t.Errorf("%s, with a delay of %v: %q", check, delay, failures)
			}
		}
	}
}

// findFlaws runs the named check, or all checks if only is empty, and returns the failures by check name.
func findFlaws(t *testing.T, only string, open func() func() sema.Service) map[string][]string {
	root := t.Name() + "/"
	found := map[string][]string{}
	var mu sync.Mutex
	testcluster.TestService(t, func(t *testing.T, check testcluster.Check) {
		name := strings.ReplaceAll(strings.TrimPrefix(t.Name(), root), "_", " ")
		if only != "" && name != only {
			t.SkipNow()
		}
		synctest.Test(t, func(t *testing.T) {
			r := &recorder{TB: t}
			r.run(check, open())
			<-time.After(2 * maxExtraTime)
			mu.Lock()
			defer mu.Unlock()
			found[name] = r.failures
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

func (r *recorder) Error(args ...any)   { r.Errorf("%s", fmt.Sprint(args...)) }
func (r *recorder) Skip(...any)         { runtime.Goexit() }
func (r *recorder) Logf(string, ...any) {}
func (r *recorder) Helper()             {}
