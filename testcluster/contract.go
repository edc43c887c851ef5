package testcluster

import (
	"sync/atomic"
	"testing"

	"github.com/semanode/sema"
	"github.com/semanode/sema/testcluster/internal/contract"
)

// Check runs one conformance check. It calls open once for each client that it needs. Each Service
// that open returns must track its own locks, and all must share the same semaphores. Check reports
// failures to tb and may call FailNow. When it returns, its goroutines have exited and its locks
// are released.
type Check func(tb testing.TB, open func() sema.Service)

// TestService tests that an implementation of [sema.Service], such as your own fake, conforms to
// the interface's contract. Each check is a subtest. For each one, TestService calls setup, which
// must prepare the Service, call check once, and clean up:
//
//	func TestFake(t *testing.T) {
//		testcluster.TestService(t, func(t *testing.T, check testcluster.Check) {
//			fake := newFake()
//			check(t, fake.NewUser)
//		})
//	}
//
// Checks and setups run in parallel. Semaphore names start with "contract/" and are unique to each
// run, except for one single-byte name. The Service therefore does not have to be empty, and may
// have other users.
//
// The checks wait for TTLs to pass, for a few seconds in total. If a lock expires before a check could
// test it, the check is repeated with longer TTLs, and fails after three runs. To avoid both, run the
// checks in a [testing/synctest] bubble:
//
//	testcluster.TestService(t, func(t *testing.T, check testcluster.Check) {
//		synctest.Test(t, func(t *testing.T) { check(t, newFake().NewUser) })
//	})
//
// If the Service implements [sema.Waiter], [sema.Forker] or [sema.Sharer], those interfaces are
// tested too, including multi-locks and the maximum hold time. So is a Revoke method like that of the
// Go client. TestService detects them with type assertions, so it skips any method that a wrapper hides.
//
// To find out which checks a Service fails without failing the test, call check with a testing.TB
// that only records failures.
//
// Lost responses and leader changes cannot be tested through the interface. The status
// [sema.ReleasedInTheMeanTime] depends on a race, so TestService tries to provoke it and only logs
// the result.
func TestService(t *testing.T, setup func(t *testing.T, check Check)) {
	t.Helper()
	for _, section := range contract.Sections {
		t.Run(section.Name, func(t *testing.T) { // returns after all of its parallel checks
			for _, c := range section.Checks {
				t.Run(c.Name, func(t *testing.T) {
					t.Parallel()
					var called atomic.Bool
					setup(t, func(tb testing.TB, open func() sema.Service) {
						called.Store(true)
						c.Run(tb, open)
					})
					if !called.Load() && !t.Failed() && !t.Skipped() {
						t.Error("setup returned without calling check")
					}
				})
			}
		})
	}
}
