//go:build failpoint

package fsm_test

import (
	"fmt"
	"runtime"
	"testing"

	"github.com/semanode/sema/internal/lib/failpoint"
)

// The comparison with the model detects each deliberate bug in cutoffs and multi-locks.
func TestFailpointsDifferFromModel(t *testing.T) {
	for name, bug := range map[string]failpoint.Break{
		"RenewsPastCutoff": failpoint.RenewsPastCutoff, "PartialRenewal": failpoint.PartialRenewal,
		"RevokeShortens": failpoint.RevokeShortens, "NoRollBack": failpoint.NoRollBack,
		"ReservationIgnored": failpoint.ReservationIgnored, "RequeueAtTail": failpoint.RequeueAtTail,
		"RenewsOneName": failpoint.RenewsOneName, "ReleasesOneName": failpoint.ReleasesOneName,
		"GrantsUnreserved": failpoint.GrantsUnreserved, "ReservationsLost": failpoint.ReservationsLost,
	} {
		t.Run(name, func(t *testing.T) {
			failpoint.Set(bug)
			defer failpoint.Set(failpoint.Nothing)
			for seed := range uint64(9) {
				r := &fatalRecorder{TB: t, done: make(chan struct{})}
				go func() {
					defer close(r.done)
					compareWithModel(newWorkload(r, seed, 1<<20))
				}()
				if <-r.done; r.message != "" {
					t.Logf("seed %d: %.100s", seed, r.message)
					return
				}
			}
			t.Error("the bug was not detected")
		})
	}
}

// fatalRecorder records a fatal failure instead of failing the test.
type fatalRecorder struct {
	testing.TB
	message string
	done    chan struct{}
}

func (r *fatalRecorder) Fatalf(format string, args ...any) {
	r.message = fmt.Sprintf(format, args...)
	runtime.Goexit()
}
