package leader

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/server/host"
)

func TestClockAdvancesFromBase(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newClock(1000, host.System().Clock)
		time.Sleep(3 * time.Second)
		if got := c.now(); got != 1000+3_000_000_000 {
			t.Fatalf("got time %d, want the base plus 3 s", got)
		}
	})
}

// stallingClock stalls before the first reading of the wall clock.
type stallingClock struct {
	host.Clock
	stall time.Duration
}

func (c *stallingClock) Wall() time.Time {
	time.Sleep(c.stall)
	c.stall = 0
	return c.Clock.Wall()
}

func TestStampHasOneMomentDespiteAStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := testLeader(1)
		began := time.Now()
		l.clock = newClock(0, &stallingClock{host.System().Clock, 200 * time.Millisecond})
		s := l.stamp()
		if cluster, wall := time.Duration(s.Clock), time.Unix(0, s.Wall).Sub(began); cluster != wall {
			t.Errorf("cluster time advanced by %v, and the wall clock by %v", cluster, wall)
		}
	})
}

func TestSwapQueuedBeforeAPauseReclaimsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := testLeader(1)
		l.clock = newClock(0, host.System().Clock)
		for _, pause := range []time.Duration{0, 5 * time.Second} {
			args := new(fsm.SwapArgs)
			if err := l.push(newProposal(fsm.Command{Kind: fsm.Swap, Swap: args})); err != nil {
				t.Fatal(err)
			}
			e := l.nextEntry()
			time.Sleep(pause)
			if l.allowReclaims(e); args.Reclaim != (pause == 0) {
				t.Errorf("after a pause of %v: Reclaim is %v", pause, args.Reclaim)
			}
		}
	})
}

func TestNothingExpiresRightAfterAPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newClock(0, host.System().Clock)
		for range 50 {
			time.Sleep(ClockTick)
			if !c.mayExpire() {
				t.Fatal("regular ticks were treated as a pause")
			}
		}
		time.Sleep(5 * time.Second) // without a call, as if the process were paused
		for waited := time.Duration(0); waited < pauseGrace; waited += ClockTick {
			if c.mayExpire() {
				t.Fatalf("may expire %v after a pause, before pending renewals are processed", waited)
			}
			time.Sleep(ClockTick)
		}
		if !c.mayExpire() {
			t.Fatal("the grace period did not end")
		}
	})
}
