package testcluster

import (
	"fmt"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/testutil"
)

// The leader itself expires a lock that has a waiter: not before the deadline, and barely after it.
func TestExpiredLockPassesToWaiterAtItsDeadline(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	Run(t, Options{}, func(t *testing.T, c *Cluster) {
		const timeout, almost = 5 * time.Second, 4 * time.Second
		holder := c.Client()
		next := c.Client()
		for _, touched := range []bool{false, true} {
			name := fmt.Sprint("touched ", touched)
			if _, err := holder.Acquire(t.Context(), name, "dies", timeout); err != nil {
				t.Fatal(err)
			}
			ends := time.Now().Add(timeout)
			granted := make(chan time.Time, 1)
			go func() {
				if info, err := next.AcquireWait(t.Context(), name, "next", time.Minute, nil); err != nil || info.Status != sema.Acquired {
					t.Errorf("%s: %v, %v", name, info.Status, err)
				}
				granted <- time.Now()
			}()
			if touched {
				<-time.After(almost)
				if _, err := holder.Touch(t.Context(), name); err != nil {
					t.Error(err)
				}
				ends = time.Now().Add(timeout)
			}
			if late := (<-granted).Sub(ends); late < -20*time.Millisecond || late > 50*time.Millisecond { // responses take a few milliseconds
				t.Errorf("%s: granted %v after the deadline", name, late)
			} else {
				t.Logf("%s: granted %v after the deadline", name, late)
			}
		}
	})
}
