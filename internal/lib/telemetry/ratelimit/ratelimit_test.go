package ratelimit_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/semanode/sema/internal/lib/telemetry/ratelimit"
)

func TestLimiter(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := ratelimit.New(time.Minute, 2)
		passed := func(times int) (n, omitted int) {
			for range times {
				if left, ok := l.Allow(); ok {
					n++
					omitted += left
				}
			}
			return n, omitted
		}
		if n, _ := passed(10); n != 2 {
			t.Errorf("%d of 10 passed at once, want 2", n)
		}
		time.Sleep(time.Minute) // virtual
		if n, omitted := passed(3); n != 1 || omitted != 8 {
			t.Errorf("%d passed after a minute with %d suppressed, want 1 and 8", n, omitted)
		}
		time.Sleep(time.Hour)
		if n, _ := passed(10); n != 2 {
			t.Errorf("%d of 10 passed after an hour, want only the burst of 2", n)
		}
	})
}
