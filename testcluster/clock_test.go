package testcluster

import (
	"math"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semanode/sema/internal/testkit/gate"
	"github.com/semanode/sema/testcluster/internal/simclock"
)

// A change of rate does not make the clock jump.
func TestClockFollowsItsRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := simclock.New(new(gate.Gate))
		shows := time.Duration(0)
		for _, step := range []struct {
			rate float64
			lasts,
			gains time.Duration
		}{
			{1, time.Hour, time.Hour},
			{1.004, 1000 * time.Second, 1004 * time.Second},
			{0.8, 100 * time.Second, 80 * time.Second},
			{0.8, 0, 0},
			{1, time.Minute, time.Minute},
		} {
			c.SetRate(step.rate)
			<-time.After(step.lasts)
			shows += step.gains
			for _, got := range []time.Duration{c.Raw(), c.Monotonic()} {
				if math.Abs(float64(got-shows)) > 10 {
					t.Errorf("after %v at rate %v: got %v, want %v", step.lasts, step.rate, got, shows)
				}
			}
		}
		if n := c.SkewedReads(); n != 6 {
			t.Errorf("read %d times at a wrong rate, want 6", n)
		}
	})
}

// Slewing multiplies the hardware rate, and does not affect the raw clock.
func TestSlewingSparesTheRawClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := simclock.New(new(gate.Gate))
		c.Slew(1.1)
		<-time.After(100 * time.Second)
		c.SetRate(0.8)
		<-time.After(100 * time.Second)
		c.Slew(1)
		<-time.After(100 * time.Second)
		if raw, ran := c.Raw(), c.Monotonic(); (raw-260*time.Second).Abs() > 10 || (ran-278*time.Second).Abs() > 10 {
			t.Errorf("got raw time %v and slewed time %v, want 260 s and 278 s", raw, ran)
		}
	})
}

// A jump of the wall clock does not affect the monotonic clocks.
func TestWallClockJumpSparesMonotonicClocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := simclock.New(new(gate.Gate))
		for _, step := range []struct{ jump, ahead time.Duration }{
			{0, 0}, {time.Hour, time.Hour}, {-3 * time.Hour, -2 * time.Hour}, {2 * time.Hour, 0},
		} {
			c.Jump(step.jump)
			if got := time.Until(c.Wall()); got != step.ahead {
				t.Errorf("after a jump by %v, the wall clock is %v ahead, want %v", step.jump, got, step.ahead)
			}
			if got := c.Monotonic(); got != 0 {
				t.Errorf("Monotonic() = %v, want 0", got)
			}
		}
		if n := c.WrongWallReads(); n != 2 {
			t.Errorf("the wall clock was read %d times while it was wrong, want 2", n)
		}
	})
}

// A paused machine's clock read blocks, and returns the time at which the pause ends.
func TestPausedMachineCannotReadTheClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var g gate.Gate
		c := simclock.New(&g)
		g.Shut()
		time.AfterFunc(time.Hour, g.Open)
		if got := c.Monotonic(); got != time.Hour {
			t.Errorf("Monotonic() = %v, want 1h", got)
		}
		g.Shut()
		time.AfterFunc(time.Hour, g.Open)
		began := time.Now()
		if got := c.Wall().Sub(began); got != time.Hour {
			t.Errorf("the wall clock advanced by %v, want 1h", got)
		}
	})
}
