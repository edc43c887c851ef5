package testcluster

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/semanode/sema/testcluster/internal/simclock"
)

// clockFaults returns the faults that make a node's clocks inaccurate.
func clockFaults() []Fault {
	skew := func(c *Cluster, on string, set func(*simclock.Clock, float64), to float64) Injury {
		clock := c.machine(on).clock
		before := clock.SkewedReads()
		set(clock, to)
		return Injury{
			Undo:  undoWith(func() { set(clock, 1) }),
			Proof: countProof("readings at "+percent(to)+":", func() int64 { return clock.SkewedReads() - before }),
		}
	}
	rate := func(rate float64) func(*Cluster, string, *rand.Rand) Injury {
		return func(c *Cluster, on string, _ *rand.Rand) Injury { return skew(c, on, (*simclock.Clock).SetRate, rate) }
	}
	return []Fault{
		{
			Name: "clock-fast", About: "a node's clock runs 0.4 % fast, which is within the clients' drift margin",
			MinFor: 10 * time.Second, MaxFor: 2 * time.Minute, Inject: rate(1.004),
		},
		{
			Name: "clock-slow", About: "a node's clock runs 20 % slow, so locks last longer",
			MinFor: 10 * time.Second, MaxFor: time.Minute, Inject: rate(0.8),
		},
		{
			Name: "clock-slewed", About: "NTP slews a node's clocks, except the raw monotonic clock, by 5 to 10 % in either direction",
			MinFor: 10 * time.Second, MaxFor: 2 * time.Minute,
			Inject: func(c *Cluster, on string, chance *rand.Rand) Injury {
				by := 0.05 + chance.Float64()/20
				if chance.IntN(2) == 0 {
					by = -by
				}
				return skew(c, on, (*simclock.Clock).Slew, 1+by)
			},
		},
		{
			Name: "wall-jump", About: "a node's wall clock is set forward or back by up to a day",
			MinFor: time.Second, MaxFor: 2 * time.Minute,
			Inject: func(c *Cluster, on string, chance *rand.Rand) Injury {
				clock := c.machine(on).clock
				by := time.Duration(chance.Int64N(int64(48*time.Hour))) - 24*time.Hour
				before := clock.WrongWallReads()
				clock.Jump(by)
				return Injury{
					Undo:  undoWith(func() { clock.Jump(-by) }),
					Proof: countProof(fmt.Sprintf("readings off by %v:", by.Round(time.Second)), func() int64 { return clock.WrongWallReads() - before }),
				}
			},
		},
	}
}

func percent(rate float64) string { return fmt.Sprintf("%+.1f %%", 100*(rate-1)) }
