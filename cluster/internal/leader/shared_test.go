package leader

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/server/host"
)

const (
	poolPermits = 4
	poolTTL     = 10 * time.Second
)

// permitRequest returns an acquire of one permit of the semaphore "pool".
func permitRequest(client byte, wait bool) fsm.Command {
	return fsm.Command{Kind: fsm.Acquire, Name: "pool", Owner: "owner", Timeout: poolTTL, Wait: wait,
		Terms: &sema.Terms{Permits: poolPermits}, Attempt: sema.Attempt{Client: sema.ClientID{client}, Seq: 1, LowestOpen: 1}}
}

// applyNow applies commands as one entry with the leader's current time.
func applyNow(t *testing.T, l *Leader, commands ...fsm.Command) []fsm.Result {
	t.Helper()
	data, err := fsm.AppendBatch(nil, fsm.Batch{Stamp: fsm.Stamp{Term: 1, Clock: l.clock.now()}, Commands: commands})
	if err != nil {
		t.Fatal(err)
	}
	results, ok := l.env.Machine.Apply(&raft.Log{Term: 1, Data: data}).([]fsm.Result)
	if !ok {
		t.Fatal(l.env.Machine.Err())
	}
	return results
}

// leaderOfFullPool returns a leader whose semaphore "pool" is full, with tokens from 1, and has the given number of waiters.
func leaderOfFullPool(t *testing.T, waiters byte) *Leader {
	t.Helper()
	l := testLeader(MaxQueued)
	l.clock = newClock(0, host.System().Clock)
	for client := range poolPermits + waiters {
		applyNow(t, l, permitRequest(client+1, true))
	}
	return l
}

// runFor lets time pass without a pause of the leader.
func runFor(l *Leader, d time.Duration) {
	for range d / ClockTick {
		time.Sleep(ClockTick)
		l.clock.mayExpire()
	}
}

func TestPermitsAreNotReclaimedRightAfterAPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := leaderOfFullPool(t, 3)
		check := func(when string, wantToken uint64, wantEvictions int) {
			t.Helper()
			try := permitRequest(100, false)
			l.allowEviction(&try, false)
			if try.Token != wantToken {
				t.Errorf("%s: a try names token %d, want %d", when, try.Token, wantToken)
			}
			if got := l.evictForLaterWaiters("pool", l.clock.now(), maxExpiries); got != wantEvictions {
				t.Errorf("%s: got %d evictions for later waiters, want %d", when, got, wantEvictions)
			}
		}
		time.Sleep(poolTTL)
		check("right after the pause", 0, 0)
		runFor(l, pauseGrace)
		check("after the grace period", poolPermits, 2)
	})
}

// Commands can be applied long after the leader has created them, and more than once. Holders that renew in the meantime
// must keep their permits, whichever of them the commands name.
func TestDelayedEvictionsSpareRenewedHolders(t *testing.T) {
	for renewed := range 1 << poolPermits { // one bit for each holder
		for _, waiters := range []byte{0, poolPermits} {
			synctest.Test(t, func(t *testing.T) {
				l := leaderOfFullPool(t, waiters)
				runFor(l, poolTTL)
				var delayed []fsm.Command
				for client := range byte(poolPermits) {
					try := permitRequest(100+client, false)
					l.allowEviction(&try, false)
					delayed = append(delayed, try)
				}
				l.evictForLaterWaiters("pool", l.clock.now(), maxExpiries)
				for _, p := range l.nextEntry().batch {
					delayed = append(delayed, p.commands...)
				}

				var renewals []fsm.Command
				for i := range poolPermits {
					if renewed&(1<<i) != 0 {
						renewals = append(renewals, fsm.Command{Kind: fsm.Touch, Name: "pool", Token: uint64(i + 1)})
					}
				}
				for _, c := range renewals {
					applyNow(t, l, c)
				}
				applyNow(t, l, delayed...)
				applyNow(t, l, delayed...)
				for _, c := range renewals {
					if err := applyNow(t, l, c)[0].Err; err != nil {
						t.Errorf("renewed %04b, %d waiters: token %d: %v", renewed, waiters, c.Token, err)
					}
				}
			})
		}
	}
}
