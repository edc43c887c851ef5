package testcluster

import (
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"syscall"
	"time"

	"github.com/semanode/sema/cluster"
)

// diskFaults returns the faults that affect the disk of any node.
func diskFaults() []Fault {
	failing := func(err error) func(*Cluster, string, *rand.Rand) Injury {
		return func(c *Cluster, on string, _ *rand.Rand) Injury {
			m := c.machine(on)
			before := m.disk.Stats()
			m.diskFaults.Add(1)
			m.disk.FailWrites(err)
			return Injury{
				Undo: func() error {
					m.diskFaults.Add(-1)
					m.disk.FailWrites(nil)
					return c.ensureRunning(m)
				},
				Proof: countProof("failed writes:", func() int64 { return int64(m.disk.Stats().Failed - before.Failed) }),
			}
		}
	}
	return []Fault{
		{
			Name: "disk-slow", About: "each sync of a node's disk takes 10 to 80 ms",
			MinFor: 5 * time.Second, MaxFor: 40 * time.Second, Applies: leavesMajority,
			Inject: func(c *Cluster, on string, chance *rand.Rand) Injury {
				return c.slowDisk(on, time.Duration(10+chance.IntN(70))*time.Millisecond)
			},
		},
		{
			Name: "disk-stalled", About: "a node's disk hangs; after 10 s the watchdog stops the node",
			MinFor: 500 * time.Millisecond, MaxFor: 40 * time.Second, Applies: leavesMajority,
			Inject: func(c *Cluster, on string, _ *rand.Rand) Injury { return c.stallDisk(on) },
		},
		{
			Name: "disk-full", About: "a node's disk is full",
			MinFor: 5 * time.Second, MaxFor: 20 * time.Second, Applies: leavesMajority,
			Inject: failing(&fs.PathError{Op: "write", Path: "raft.db", Err: syscall.ENOSPC}),
		},
		{
			Name: "disk-error", About: "writes to a node's disk fail",
			MinFor: 5 * time.Second, MaxFor: 20 * time.Second, Applies: leavesMajority,
			Inject: failing(&fs.PathError{Op: "write", Path: "raft.db", Err: syscall.EIO}),
		},
	}
}

// slowDisk makes each sync of a node's disk take the given time.
func (c *Cluster) slowDisk(id string, sync time.Duration) Injury {
	disk := c.machine(id).disk
	before := c.machine(id).disk.Stats()
	disk.SetLatency(time.Millisecond, sync)
	return Injury{
		Undo:  undoWith(func() { disk.SetLatency(0, 0) }),
		Proof: countProof("slow operations:", func() int64 { return int64(disk.Stats().SlowSyncs - before.SlowSyncs) }),
	}
}

// stallDisk makes a node's disk hang.
func (c *Cluster) stallDisk(id string) Injury {
	m := c.machine(id)
	before := c.machine(id).disk.Stats()
	m.diskFaults.Add(1)
	m.disk.Stall()
	return Injury{
		Undo: func() error {
			m.diskFaults.Add(-1)
			m.disk.Unstall()
			return c.ensureRunning(m)
		},
		Proof: countProof("stalled operations:", func() int64 { return int64(m.disk.Stats().Stalled - before.Stalled) }),
	}
}

// verdictSurvivesStall is the check that no node shuts down while all disks are stalled.
const verdictSurvivesStall = "survives stall"

// sharedStorageFaults returns the faults that affect all disks at once. They are not among [Faults], because that would
// change the schedule of every seed.
func sharedStorageFaults() []Fault {
	return []Fault{{
		Name: "all-disks-stalled", About: "the disks of all nodes hang, as during a failover of shared storage",
		On: OnCluster, MinFor: 5 * time.Second, MaxFor: time.Minute, Applies: allHealthy,
		Inject: func(c *Cluster, _ string, _ *rand.Rand) Injury { return c.stallAllDisks() },
	}}
}

// stallAllDisks makes every disk hang. Undo reports the nodes that shut down instead of waiting.
func (c *Cluster) stallAllDisks() Injury {
	stalledOperations := func() (n int64) {
		for _, m := range c.machines {
			n += int64(m.disk.Stats().Stalled)
		}
		return n
	}
	before := stalledOperations()
	var nodes []*cluster.Node
	for _, m := range c.machines {
		if node := m.running(); node != nil {
			nodes = append(nodes, node)
		}
		m.diskFaults.Add(1)
		m.disk.Stall()
	}
	return Injury{
		Undo: func() error {
			for _, m := range c.machines {
				m.diskFaults.Add(-1)
				m.disk.Unstall()
			}
			var errs []error
			for _, node := range nodes {
				if err := node.Err(); err != nil {
					errs = append(errs, &violationError{verdictSurvivesStall, fmt.Sprintf("node %s shut down: %v", node.ID(), err)})
				}
			}
			return errors.Join(append(errs, c.ensureRunning(c.machines...))...)
		},
		Proof: countProof("stalled operations:", func() int64 { return stalledOperations() - before }),
	}
}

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
