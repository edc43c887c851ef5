package testcluster

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/semanode/sema/internal/testkit/gate"
)

// powerFaults returns the faults that kill nodes or cut the power of their machines.
func powerFaults() []Fault {
	return []Fault{
		{
			Name: "kill", About: "a node's process is killed; everything it wrote survives",
			MinFor: 100 * time.Millisecond, MaxFor: 30 * time.Second, Applies: leavesMajority,
			Inject: func(c *Cluster, on string, _ *rand.Rand) Injury { return c.killNode(on, false) },
		},
		{
			Name: "power-cut", About: "a machine loses power and its unsynced writes; other machines are not notified",
			MinFor: 100 * time.Millisecond, MaxFor: 30 * time.Second, Applies: leavesMajority,
			Inject: func(c *Cluster, on string, _ *rand.Rand) Injury { return c.killNode(on, true) },
		},
		{
			Name: "host-vanishes", About: "a machine disappears for one to three minutes; packets sent to it are silently dropped",
			MinFor: time.Minute, MaxFor: 3 * time.Minute, Applies: leavesMajority,
			Inject: func(c *Cluster, on string, _ *rand.Rand) Injury { return c.killNode(on, true) },
		},
		{
			Name: "power-cut-mid-write", About: "a machine loses power between a log write and its sync; the write may or may not survive",
			MinFor: 5 * time.Second, MaxFor: 30 * time.Second,
			Applies: func(c *Cluster, on string) bool { return !c.opts.OnDisk && leavesMajority(c, on) },
			Inject: func(c *Cluster, on string, chance *rand.Rand) Injury {
				return c.cutPowerMidWrite(on, chance.IntN(2) == 0)
			},
		},
		{
			Name: "power-cut-all", About: "all machines lose power at once",
			On: OnCluster, MinFor: 100 * time.Millisecond, MaxFor: 20 * time.Second, Applies: allHealthy,
			Inject: func(c *Cluster, _ string, _ *rand.Rand) Injury {
				c.forEachMachine(func(m *machine) { m.kill(true) })
				return Injury{Undo: func() error { return c.ensureRunning(c.machines...) }, Proof: fixedProof("cut power to all machines")}
			},
		},
	}
}

// processFaults returns the faults that pause nodes, block their logging or stop them gracefully.
func processFaults() []Fault {
	return []Fault{
		{
			Name: "pause-short", About: "a node's process is paused for less than an election timeout",
			MinFor: 20 * time.Millisecond, MaxFor: 300 * time.Millisecond, Applies: leavesMajority,
			Inject: func(c *Cluster, on string, _ *rand.Rand) Injury { return pauseGate(&c.machine(on).gate) },
		},
		{
			Name: "pause-long", About: "a node's process is paused for many election timeouts",
			MinFor: 5 * time.Second, MaxFor: 60 * time.Second, Applies: leavesMajority,
			Inject: func(c *Cluster, on string, _ *rand.Rand) Injury { return pauseGate(&c.machine(on).gate) },
		},
		{
			Name: "log-stuck", About: "a node's log output blocks, and its connections are reset so that it has something to log",
			Disables: DisablesNobody, MinFor: 5 * time.Second, MaxFor: 60 * time.Second,
			Inject: func(c *Cluster, on string, _ *rand.Rand) Injury {
				reader := &c.machine(on).logReader
				before := reader.Waited()
				reader.Shut()
				c.net.ResetDialled(involving(on))
				return Injury{Undo: undoWith(reader.Open), Proof: countProof("blocked log lines:", func() int64 { return reader.Waited() - before })}
			},
		},
		{
			Name: faultTransfer, About: "a node shuts down gracefully, and transfers leadership first if it is the leader",
			MinFor: 100 * time.Millisecond, MaxFor: 10 * time.Second, Applies: leavesMajority,
			Inject: func(c *Cluster, on string, _ *rand.Rand) Injury {
				m := c.machine(on)
				node := m.running()
				led := node != nil && node.IsLeader()
				err := m.stop()
				proof := "stopped"
				if led {
					proof = "transferred leadership and stopped"
				}
				return Injury{
					Undo:  func() error { return errors.Join(err, c.ensureRunning(m)) },
					Proof: fixedProof(proof),
				}
			},
		},
	}
}

func pauseGate(g *gate.Gate) Injury {
	before := g.Waited()
	g.Shut()
	return Injury{Undo: undoWith(g.Open), Proof: countProof("goroutines paused:", func() int64 { return g.Waited() - before })}
}

func (c *Cluster) killNode(id string, powerCut bool) Injury {
	m := c.machine(id)
	lost := m.kill(powerCut)
	return Injury{
		Undo:  func() error { return c.ensureRunning(m) },
		Proof: fixedProof(fmt.Sprintf("killed, %d unsynced entries lost", lost)),
	}
}

// cutPowerMidWrite cuts a machine's power between its next log write and the sync. keep specifies
// whether that write survives.
func (c *Cluster) cutPowerMidWrite(id string, keep bool) Injury {
	m := c.machine(id)
	m.disk.SetLatency(0, time.Millisecond) // so that the power cut comes before the sync completes
	fired := m.disk.CutAtNextWrite(keep)
	var wasCut atomic.Bool
	var wg sync.WaitGroup
	wg.Go(func() {
		<-fired // Disarm closes it too, so the machine loses power in Undo at the latest
		wasCut.Store(true)
		m.kill(true)
	})
	return Injury{
		Undo: func() error {
			m.disk.Disarm()
			wg.Wait()
			m.disk.SetLatency(0, 0)
			return c.ensureRunning(m)
		},
		Proof: func() string {
			if wasCut.Load() {
				return fmt.Sprintf("cut mid-write, kept: %v", keep)
			}
			return ""
		},
	}
}

// ensureRunning restarts the given nodes if they are not running. For a node that lost its disk, it only
// starts the replacement.
func (c *Cluster) ensureRunning(machines ...*machine) error {
	var errs []error
	for _, m := range machines {
		switch {
		case m.isLost():
			c.replace(m)
		case m.running() == nil:
			errs = append(errs, m.restart(context.Background()))
		}
	}
	return errors.Join(errs...)
}
