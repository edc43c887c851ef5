package testcluster

import (
	"testing"
	"time"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/lib/system/boottime"
	"github.com/semanode/sema/internal/testutil"
)

// An isolated holder learns that it lost its lock before the next holder is granted it, however NTP
// slews the clocks.
func TestHolderLearnsOfLossFirstWithSlewedClocks(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	for _, c := range []struct {
		name          string
		leader        float64 // rate of the leader's clocks, except the raw one
		timerSlowdown int64   // how much slower all timers run, in parts per million
	}{
		{"the leader's clock is fast", 1.1, 0},
		{"the leader's clock is slow", 0.9, 0},
		{"all timers are slow", 1, 111_111},
	} {
		t.Run(c.name, func(t *testing.T) { // not parallel, because slewing affects the whole process
			boottime.SlewSlow(c.timerSlowdown)
			defer boottime.SlewSlow(0)
			Run(t, Options{}, func(t *testing.T, cluster *Cluster) {
				for _, m := range cluster.machines {
					m.clock.SetRate(1 + float64(c.timerSlowdown)/1e6)
				}
				first := cluster.Client()
				second := cluster.Client()
				held, err := first.Lock(t.Context(), "slewed", client.LockOptions{Timeout: 10 * time.Second})
				if err != nil {
					t.Fatal(err)
				}
				cluster.machine(cluster.Leader().ID()).clock.Slew(c.leader)
				cluster.Isolate(first.Name)
				lostAt := make(chan time.Duration, 1)
				go func() {
					<-held.Context().Done()
					lostAt <- cluster.Elapsed()
				}()
				next, err := second.Lock(t.Context(), "slewed", client.LockOptions{Timeout: 10 * time.Second})
				if err != nil {
					t.Fatal(err)
				}
				granted := cluster.Elapsed()
				if lost := <-lostAt; lost >= granted {
					t.Errorf("the first holder was notified %v after the second grant", lost-granted)
				}
				cluster.Heal()
				_ = held.Unlock(t.Context()) // fails, because the lock is lost
				if err := next.Unlock(t.Context()); err != nil {
					t.Error(err)
				}
			})
		})
	}
}
