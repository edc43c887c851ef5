package testcluster

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
)

// fixedRoundTrip is the round trip of withFixedLatency. These tests measure virtual time, in which computing is free.
const fixedRoundTrip = time.Millisecond

func withFixedLatency(nodes int) Options {
	return Options{Nodes: nodes, MinLatency: fixedRoundTrip / 2, MaxLatency: fixedRoundTrip / 2}
}

// entriesDuring returns the number of entries that the leader commits while work runs, without its clock entries.
func entriesDuring(c *Cluster, work func()) int {
	before, began := nodeStatus(c.Leader()).CommitIndex, time.Now()
	work()
	clockEntries := int(time.Since(began)/time.Second) + 1
	return max(0, int(nodeStatus(c.Leader()).CommitIndex-before)-clockEntries)
}

func TestReadsCommitNoEntries(t *testing.T) {
	t.Parallel()
	for _, nodes := range []int{1, 3} {
		Run(t, withFixedLatency(nodes), func(t *testing.T, c *Cluster) {
			leader := c.Leader().Backend()
			acquireWith(t, c.Client(), "job", time.Hour, sema.Terms{AtMost: 2 * time.Hour})
			awaitSwaps(c)
			reads := map[string]func() error{
				"limits":    func() error { _, err := leader.Limits(t.Context(), wire.LimitsRequest{}); return err },
				"deadlocks": func() error { _, err := leader.Deadlocks(t.Context(), wire.DeadlocksRequest{}); return err },
			}
			for kind, read := range allReaders() {
				reads[kind] = func() error { _, err := read(t.Context(), leader, "job"); return err }
			}
			for _, id := range c.IDs() {
				cl := c.ClientOf(id)
				reads["watch at "+id] = func() error {
					for _, err := range cl.Watch(t.Context(), "job") {
						return err
					}
					return errors.New("the watch has ended")
				}
			}
			for kind, read := range reads {
				entries := entriesDuring(c, func() {
					for range 20 {
						testutil.Must(t, read())
					}
				})
				if entries > 0 {
					t.Errorf("%s with %d nodes: 20 reads committed %d entries, want none", kind, nodes, entries)
				}
			}
		})
	}
}

func TestExpiryCostsReadsOneEntry(t *testing.T) {
	t.Parallel()
	Run(t, withFixedLatency(3), func(t *testing.T, c *Cluster) {
		cl := c.Client()
		acquireWith(t, cl, "job", 1100*time.Millisecond, sema.Terms{})
		time.Sleep(1100 * time.Millisecond)
		entries := entriesDuring(c, func() {
			for range 20 {
				if info, err := cl.Get(t.Context(), "job"); err != nil || !info.Expired {
					t.Fatalf("got Expired=%v and the error %v, want an expired lock", info.Expired, err)
				}
			}
		})
		if entries > 1 {
			t.Errorf("20 reads committed %d entries, want at most one", entries)
		}
	})
}

// medianReadTime returns the usual time of a read at the leader.
func medianReadTime(t *testing.T, leader *cluster.Node) time.Duration {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	took := make([]time.Duration, 41)
	for i := range took {
		time.Sleep(7 * time.Millisecond)
		began := time.Now()
		_, err := leader.Backend().List(ctx, sema.ListRequest{})
		testutil.Must(t, err)
		took[i] = time.Since(began)
	}
	return median(took)
}

// One of four voters is down, and another is removed while clients read. The read that is waiting then gets its quorum
// without a further response.
func TestReadTakesOneRoundTripAfterRemoval(t *testing.T) {
	t.Parallel()
	Run(t, withFixedLatency(4), func(t *testing.T, c *Cluster) {
		leader := c.Leader()
		c.Eventually("every node has joined the cluster", c.checkBootstrapped)
		others := c.others(leader.ID())
		time.Sleep(time.Second) // for the pipelines
		c.CutPower(others[0])
		if took := medianReadTime(t, leader); took > fixedRoundTrip {
			t.Errorf("a read takes %v before the removal, want %v", took, fixedRoundTrip)
		}
		stop := background(func(ctx context.Context) {
			for ctx.Err() == nil {
				_, _ = leader.Backend().List(ctx, sema.ListRequest{})
				time.Sleep(100 * time.Microsecond)
			}
		})
		c.CutPower(others[1])
		time.Sleep(20 * time.Millisecond)
		err := c.ClientOf(leader.ID()).RemoveNode(t.Context(), others[1], true)
		stop()
		testutil.Must(t, err)
		if took := medianReadTime(t, leader); took > fixedRoundTrip {
			t.Errorf("a read takes %v after the removal, want %v", took, fixedRoundTrip)
		}
	})
}

// The round trips are those to the follower, from there to the leader, and of the leader's heartbeats.
func TestWatchAtFollowerBeginsAfterThreeRoundTrips(t *testing.T) {
	t.Parallel()
	Run(t, withFixedLatency(3), func(t *testing.T, c *Cluster) {
		cl := c.ClientOf(c.Follower().ID())
		took := make([]time.Duration, 11)
		for i := range took {
			time.Sleep(170 * time.Millisecond)
			began := time.Now()
			for _, err := range cl.Watch(t.Context(), "") {
				testutil.Must(t, err)
				break
			}
			took[i] = time.Since(began)
		}
		if got := median(took); got > 3*fixedRoundTrip {
			t.Errorf("the first state takes %v, want %v", got, 3*fixedRoundTrip)
		}
	})
}

// Followers that are catching up have no pipeline, and get no heartbeats for reads. A read must not wait
// for raft's periodic requests.
func TestReadsWorkWithoutPipelines(t *testing.T) {
	t.Parallel()
	opts := withFixedLatency(3)
	opts.Tune = func(cfg *cluster.Config) {
		cfg.Host.WrapTransport = func(inner raft.Transport) raft.Transport {
			return &divertingTransport{fullTransport: inner.(fullTransport)}
		}
	}
	Run(t, opts, func(t *testing.T, c *Cluster) {
		if took, limit := medianReadTime(t, c.Leader()), 3*fixedRoundTrip; took > limit {
			t.Errorf("a read takes %v, want at most %v", took, limit)
		}
	})
}

// Slow disks make the lease lapse. The rejection then needs a quorum, but unlike a read it need not wait for earlier entries.
func TestBusyLockIsRejectedDespiteSlowDisks(t *testing.T) {
	t.Parallel()
	const limit = 3 * fixedRoundTrip // if all connections are in use, the heartbeat needs two round trips to open another
	Run(t, withFixedLatency(3), func(t *testing.T, c *Cluster) {
		leader := c.Leader()
		acquireWith(t, c.Client(), "job", time.Hour, sema.Terms{})
		time.Sleep(time.Second) // for the pipelines
		for _, id := range c.IDs() {
			c.machine(id).disk.SetLatency(0, 600*time.Millisecond)
		}
		for range 100 {
			time.Sleep(37 * time.Millisecond)
			began := time.Now()
			_, err := leader.Backend().Acquire(t.Context(), wire.AcquireRequest{Name: "job", Owner: "other", Timeout: time.Hour})
			testutil.Must(t, err)
			if took := time.Since(began); took > limit {
				t.Fatalf("a rejection took %v, want at most %v", took, limit)
			}
		}
	})
}

// Raft alone notifies a follower of a commit only with the next entry, or after 30 to 60 ms.
func TestFollowerWatchSeesCommitAtOnce(t *testing.T) {
	t.Parallel()
	const slowSync = 4 * time.Millisecond
	for name, test := range map[string]struct {
		nodes        int
		followerSync time.Duration
		maxLag       time.Duration // after the response to the acquire
	}{
		"equal disks":            {3, slowSync, 2 * fixedRoundTrip},
		"faster than the quorum": {5, 0, 2 * fixedRoundTrip},
		"slower than the quorum": {3, 2 * slowSync, slowSync + 2*fixedRoundTrip},
	} {
		t.Run(name, func(t *testing.T) {
			Run(t, withFixedLatency(test.nodes), func(t *testing.T, c *Cluster) {
				writer, follower := c.ClientOf(c.Leader().ID()), c.Follower().ID()
				for _, id := range c.others(follower) {
					c.machine(id).disk.SetLatency(0, slowSync)
				}
				c.machine(follower).disk.SetLatency(0, test.followerSync)
				var lags []time.Duration
				var granted time.Time
				for _, err := range c.ClientOf(follower).Watch(t.Context(), "job/") {
					testutil.Must(t, err)
					if !granted.IsZero() {
						lags = append(lags, time.Since(granted))
					}
					if len(lags) == 21 {
						break
					}
					time.Sleep(170 * time.Millisecond)
					acquireWith(t, writer, fmt.Sprint("job/", len(lags)), time.Hour, sema.Terms{})
					granted = time.Now()
				}
				if lag := median(lags); lag > test.maxLag {
					t.Errorf("the watch lags by %v, want at most %v", lag, test.maxLag)
				}
			})
		})
	}
}
