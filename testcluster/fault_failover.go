package testcluster

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/lib/wakeup"
)

// The names of the faults that the healthMonitor treats specially.
const (
	faultTransfer       = "transfer"
	faultTransferSeries = "transfer-series"
	faultRollingKill    = "rolling-kill"
)

func failoverFaults() []Fault {
	return []Fault{
		{
			Name: faultTransferSeries, About: "leadership is transferred every few seconds while all nodes are healthy",
			On: OnCluster, Disables: DisablesNobody, MinFor: 10 * time.Second, MaxFor: time.Minute, Applies: replicated,
			Inject: func(c *Cluster, _ string, chance *rand.Rand) Injury {
				return repeatStep("transfers:", chance, c.transferOnce)
			},
		},
		{
			Name: faultRollingKill, About: "leaders are killed in turn, each just after the previous one has returned",
			On: OnCluster, MinFor: 10 * time.Second, MaxFor: time.Minute, Applies: replicated,
			Inject: func(c *Cluster, _ string, chance *rand.Rand) Injury {
				return repeatStep("leaders killed:", chance, c.killLeaderOnce)
			},
		},
		{
			Name: "silent-follower", About: "a follower loses power while it forwards a wait, and then the lock is released",
			On: OnCluster, Disables: DisablesNobody, Applies: replicated,
			Inject: func(c *Cluster, _ string, chance *rand.Rand) Injury { return c.silenceFollower(chance) },
		},
	}
}

// repeatStep calls step until the fault is undone or step fails. Its proof counts the steps that had
// an effect.
func repeatStep(what string, chance *rand.Rand, step func(context.Context, *rand.Rand) (effect bool, err error)) Injury {
	own := rand.New(rand.NewPCG(chance.Uint64(), 8))
	var effects atomic.Int64
	var err error
	stop := background(func(ctx context.Context) {
		for ctx.Err() == nil && err == nil {
			var effect bool
			if effect, err = step(ctx, own); effect {
				effects.Add(1)
			}
		}
	})
	return Injury{
		Undo: func() error {
			stop()
			return err
		},
		Proof: countProof(what, effects.Load),
	}
}

// transferOnce pauses, and then transfers leadership to a random follower.
func (c *Cluster) transferOnce(ctx context.Context, chance *rand.Rand) (transferred bool, _ error) {
	wakeup.Sleep(ctx, time.Second+time.Duration(chance.Int64N(int64(2*time.Second))))
	leader := c.currentLeader()
	if leader == nil || ctx.Err() != nil {
		return false, nil
	}
	c.transferring.Store(true)
	defer c.transferring.Store(false)
	call, cancel := context.WithTimeout(context.Background(), 10*c.opts.ElectionTimeout)
	defer cancel()
	cl := leader.Client()
	_, err := cl.TransferLeadership(call, pick(chance, c.others(leader.ID())))
	return err == nil, cl.Close()
}

// killLeaderOnce kills the leader and restarts it after a few seconds. It returns so soon afterwards
// that the other nodes' connections to that node may still be in their reconnect backoff.
func (c *Cluster) killLeaderOnce(ctx context.Context, chance *rand.Rand) (killed bool, err error) {
	defer wakeup.Sleep(ctx, 200*time.Millisecond+4*c.opts.MaxLatency)
	leader := c.currentLeader()
	if leader == nil || !allHealthy(c, "") {
		return false, nil
	}
	m := c.machine(leader.ID())
	m.kill(false)
	down, cancel := context.WithTimeout(ctx, 3*time.Second+time.Duration(chance.Int64N(int64(2*time.Second))))
	defer cancel()
	c.forEachMachine(func(other *machine) {
		if node := other.running(); node != nil {
			cl := node.Client()
			_, _ = cl.Get(down, "rolling-kill") // only makes the node try to reconnect to the dead leader
			_ = cl.Close()
		}
	})
	<-down.Done()
	return true, c.ensureRunning(m)
}

// silenceFollower queues a waiter through a follower, cuts that follower's power, and releases the
// lock once the leader has missed its heartbeats. The lock must then become available without waiting
// for the dead waiter's TTL. The fault has no effect if the leader changes meanwhile, because a new
// leader cannot know whether a grant was delivered.
func (c *Cluster) silenceFollower(chance *rand.Rand) Injury {
	leader := c.currentLeader()
	if leader == nil {
		return Injury{Undo: undone}
	}
	term := nodeStatus(leader).Term
	follower := c.machine(pick(chance, c.others(leader.ID())))
	node := follower.running()
	if node == nil {
		return Injury{Undo: undone}
	}
	// The leader keeps a disconnected waiter for 5 s, and a new leader for 10 s.
	silence := 2*c.opts.ElectionTimeout + time.Second
	limit := 12*time.Second + 20*c.opts.MaxLatency
	name := fmt.Sprintf("dead-waiter/%d", chance.Uint64())
	ttl := 2 * (silence + limit)
	ctx, cancel := context.WithTimeout(context.Background(), ttl)
	direct := leader.Client()
	forwarded := node.Client()
	var waiter sync.WaitGroup
	defer func() {
		cancel()
		// Their nodes may have stopped.
		_ = direct.Close()
		_ = forwarded.Close()
		waiter.Wait()
	}()

	if info, err := direct.Acquire(ctx, name, "holder", ttl); err != nil || info.Status != sema.Acquired {
		return Injury{Undo: undone}
	}
	queued := make(chan struct{})
	notify := sync.OnceFunc(func() { close(queued) })
	waiter.Go(func() { _, _ = forwarded.AcquireWait(ctx, name, "dead waiter", ttl, func(sema.Place) { notify() }) })
	select {
	case <-queued:
	case <-ctx.Done():
		return Injury{Undo: undone}
	}
	follower.kill(true)
	injury := Injury{Undo: func() error { return c.ensureRunning(follower) }}
	wakeup.Sleep(ctx, silence)
	if direct.Release(ctx, name) != nil {
		return injury
	}
	next, err := direct.Lock(ctx, name, client.LockOptions{Owner: "next waiter", Wait: limit})
	if err == nil {
		_ = next.Unlock(ctx) // otherwise it expires
	}
	if c.currentLeader() != leader || nodeStatus(leader).Term != term {
		return injury
	}
	injury.Proof = fixedProof("released a lock with a waiter behind " + follower.id)
	if errors.Is(err, sema.ErrHeld) {
		late := &violationError{verdict: "expires in time", text: fmt.Sprintf(
			"%q was still unavailable %v after its release, although its only other waiter was behind %s, which had been silent for %v: %v",
			name, limit, follower.id, silence, err)}
		injury.Undo = func() error { return errors.Join(late, c.ensureRunning(follower)) }
	}
	return injury
}

// violationError is a violated guarantee that a fault has observed itself.
type violationError struct{ verdict, text string }

func (e *violationError) Error() string { return e.text }

func handoverFaults() []Fault {
	return []Fault{{
		Name: "handover", About: "leadership is transferred repeatedly, to any node, while follower disks stall for seconds",
		On: OnCluster, Disables: DisablesNobody, MinFor: 10 * time.Second, MaxFor: 60 * time.Second, Applies: allHealthy,
		Inject: func(c *Cluster, _ string, chance *rand.Rand) Injury {
			var done atomic.Int64
			own := rand.New(rand.NewPCG(chance.Uint64(), 6))
			disks := rand.New(rand.NewPCG(chance.Uint64(), 7))
			stop := background(func(ctx context.Context) { c.stallFollowers(ctx, disks) }, func(ctx context.Context) {
				for ctx.Err() == nil {
					if n := c.currentLeader(); n != nil {
						call, cancel := context.WithTimeout(ctx, 3*time.Second)
						if _, err := n.Client().TransferLeadership(call, pick(own, c.IDs())); err == nil {
							done.Add(1)
						}
						cancel()
					}
					wakeup.Sleep(ctx, time.Duration(own.Int64N(int64(2*time.Second))))
				}
			})
			return Injury{
				Undo: func() error {
					stop()
					return c.ensureRunning(c.machines...)
				},
				Proof: countProof("transfers completed or unnecessary:", done.Load),
			}
		},
	}}
}

// stallFollowers stalls the disk of one follower at a time, too briefly to trigger its watchdog.
func (c *Cluster) stallFollowers(ctx context.Context, chance *rand.Rand) {
	for ctx.Err() == nil {
		if n := c.currentLeader(); n != nil {
			m := c.machine(pick(chance, c.others(n.ID())))
			m.diskFaults.Add(1)
			m.disk.Stall()
			wakeup.Sleep(ctx, time.Second+time.Duration(chance.Int64N(int64(8*time.Second))))
			m.disk.Unstall()
			m.diskFaults.Add(-1)
		}
		wakeup.Sleep(ctx, time.Duration(chance.Int64N(int64(4*time.Second))))
	}
}
