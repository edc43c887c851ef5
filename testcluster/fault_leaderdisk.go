package testcluster

import (
	"math/rand/v2"
	"time"
)

// leaderDiskFaults returns the faults that affect only the leader's disk. The other disks still form a
// majority, so clients should barely notice.
func leaderDiskFaults() []Fault {
	leads := func(c *Cluster, on string) bool {
		leader := c.currentLeader()
		return leader != nil && leader.ID() == on && leavesMajority(c, on)
	}
	return []Fault{
		{
			Name: "leader-disk-slow", About: "each sync on the current leader's disk takes 0.1 to 1.5 s, for several minutes",
			MinFor: time.Minute, MaxFor: 5 * time.Minute, Applies: leads,
			Inject: func(c *Cluster, on string, chance *rand.Rand) Injury {
				return c.slowDisk(on, time.Duration(100+chance.IntN(1400))*time.Millisecond)
			},
		},
		{
			Name: "leader-disk-hangs", About: "the leader's disk hangs; after 10 s the watchdog stops the node",
			MinFor: 500 * time.Millisecond, MaxFor: 30 * time.Second, Applies: leads,
			Inject: func(c *Cluster, on string, _ *rand.Rand) Injury { return c.stallDisk(on) },
		},
	}
}
