package testcluster

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/lib/wakeup"
	"github.com/semanode/sema/internal/testkit/memnet"
	"github.com/semanode/sema/internal/testutil"
)

// These tests measure virtual time, in milliseconds. An acquire cannot be faster than two round trips and one sync.

func millis(n float64) time.Duration { return time.Duration(n * float64(time.Millisecond)) }

// hardware describes all links and disks of a cluster.
type hardware struct {
	nodes           int
	roundTrip, sync float64
}

var (
	cloudDisks   = hardware{nodes: 3, roundTrip: 1, sync: 4}
	distantNodes = hardware{nodes: 3, roundTrip: 30, sync: 2}
)

// A latencyTest is a cluster with a client that is connected to the leader.
type latencyTest struct {
	*Cluster
	t      *testing.T
	caller *Client
	hold   float64 // the mean time for which load holds a lock
}

func runLatencyTest(t *testing.T, h hardware, test func(latencyTest)) {
	testutil.Slow(t)
	t.Parallel()
	opts := Options{Nodes: h.nodes, MinLatency: millis(0.49 * h.roundTrip), MaxLatency: millis(0.51 * h.roundTrip)}
	opts.Seed = 1
	Run(t, opts, func(t *testing.T, c *Cluster) {
		l := latencyTest{Cluster: c, t: t, caller: c.ClientOf(c.Leader().ID()), hold: 20}
		l.setSync(h.sync)
		l.load(100, 60) // lets the leader measure its followers
		test(l)
	})
}

func (l latencyTest) setSync(ms float64) {
	for _, m := range l.machines {
		m.disk.SetLatency(0, millis(ms))
	}
}

// varySync draws a new log-normal sync time for each disk at every interval, until the test ends.
func (l latencyTest) varySync(median, sigma float64, interval time.Duration) {
	var wg sync.WaitGroup
	l.t.Cleanup(wg.Wait)
	wg.Go(func() {
		chance := rand.New(rand.NewPCG(2, 2))
		for wakeup.Sleep(l.t.Context(), interval) {
			for _, m := range l.machines {
				m.disk.SetLatency(0, millis(median*math.Exp(sigma*chance.NormFloat64())))
			}
		}
	})
}

// addRoundTrip slows the links between one node and the others.
func (l latencyTest) addRoundTrip(id string, ms float64) (undo func()) {
	others := l.others(id)
	return l.net.Impose(&memnet.Rule{Delay: millis(ms / 2), Match: func(from, to string) bool {
		outgoing := from == id && slices.Contains(others, to)
		incoming := to == id && slices.Contains(others, from)
		return outgoing || incoming
	}})
}

// cycle acquires, holds and releases a lock. It returns the latency of the acquire.
func (l latencyTest) cycle(name string, hold time.Duration) time.Duration {
	began := time.Now()
	lock, err := l.caller.Lock(l.t.Context(), name, client.LockOptions{})
	took := time.Since(began)
	if err == nil {
		<-time.After(hold)
		err = lock.Unlock(l.t.Context())
	}
	if err != nil {
		l.t.Error(err)
	}
	return took
}

// load starts cycles at random times, which are the same in every run. It returns the sorted latencies of the acquires.
func (l latencyTest) load(perSecond float64, cycles int) []time.Duration {
	chance := rand.New(rand.NewPCG(1, 1))
	latencies := make([]time.Duration, cycles)
	var wg sync.WaitGroup
	for i := range latencies {
		<-time.After(millis(chance.ExpFloat64() * 1000 / perSecond))
		hold := millis(l.hold * chance.ExpFloat64())
		wg.Go(func() { latencies[i] = l.cycle(fmt.Sprint("job", i), hold) })
	}
	wg.Wait()
	slices.Sort(latencies)
	return latencies
}

func (l latencyTest) atMost(what string, got time.Duration, ms float64) {
	l.t.Helper()
	l.t.Logf("%s: %v", what, got)
	if got > millis(ms) {
		l.t.Errorf("%s: got %v, want at most %v", what, got, millis(ms))
	}
}

func (l latencyTest) expect(sorted []time.Duration, p50, p99 float64) {
	l.t.Helper()
	l.atMost("p50", sorted[len(sorted)/2], p50)
	l.atMost("p99", sorted[len(sorted)*99/100], p99)
}

// expectPaced checks the latency that cloudDisks allow. Without pacing, the median is 18 ms.
func (l latencyTest) expectPaced() {
	l.t.Helper()
	l.expect(l.load(200, 200), 8.5, 14)
}

// expectNoStall runs a light load for some seconds, in which no acquire may exceed a limit.
func (l latencyTest) expectNoStall(seconds int, ms float64) {
	l.t.Helper()
	l.atMost("slowest acquire", slices.Max(l.load(40, 40*seconds)), ms)
}

func TestLatencyWithSlowDisks(t *testing.T) {
	runLatencyTest(t, cloudDisks, func(l latencyTest) { l.expect(l.load(200, 500), 8.5, 12) })
}

// A few of these syncs take less than 1 ms, which must not turn pacing off.
func TestLatencyWithVaryingDisks(t *testing.T) {
	testutil.SkipRace(t)
	t.Parallel()
	for _, c := range []struct{ sync, sigma, perSecond, p50 float64 }{
		{sync: 2, sigma: 0.4, perSecond: 500, p50: 7.2},
		{sync: 3, sigma: 0.5, perSecond: 200, p50: 8.7},
	} {
		t.Run(millis(c.sync).String(), func(t *testing.T) {
			runLatencyTest(t, hardware{nodes: 3, roundTrip: 1, sync: c.sync}, func(l latencyTest) {
				l.hold = 0
				l.varySync(c.sync, c.sigma, millis(c.sync/2))
				l.load(c.perSecond, 800) // lets the leader measure the new disks
				sorted := l.load(c.perSecond, 2000)
				l.atMost("p50", sorted[len(sorted)/2], c.p50)
			})
		})
	}
}

func TestLatencyWithDistantNodes(t *testing.T) {
	testutil.SkipRace(t)
	runLatencyTest(t, distantNodes, func(l latencyTest) { l.expect(l.load(500, 800), 68, 75) })
}

func TestLatencyWhenIdle(t *testing.T) {
	testutil.SkipRace(t)
	runLatencyTest(t, cloudDisks, func(l latencyTest) {
		const rounds = 5 // one may coincide with an entry that records the time
		const hold = 50 * time.Millisecond
		waiter := l
		waiter.caller = l.ClientOf(l.Leader().ID())
		var acquires, handoffs []time.Duration
		for range rounds {
			waited := make(chan time.Duration)
			time.AfterFunc(hold/2, func() { waited <- waiter.cycle("job", 0) })
			acquire := l.cycle("job", hold)
			untilRelease := acquire + hold/2
			acquires = append(acquires, acquire)
			handoffs = append(handoffs, <-waited-untilRelease)
		}
		slices.Sort(acquires)
		slices.Sort(handoffs)
		l.atMost("acquire", acquires[rounds/2], 6.1)
		l.atMost("handoff", handoffs[rounds/2], 6.1)
	})
}

func TestLatencyOfEightWorkers(t *testing.T) {
	testutil.SkipRace(t)
	runLatencyTest(t, cloudDisks, func(l latencyTest) {
		const workers, cycles = 8, 40
		began := time.Now()
		var wg sync.WaitGroup
		for w := range workers {
			worker := l
			worker.caller = l.ClientOf(l.Leader().ID())
			wg.Go(func() {
				<-time.After(millis(float64(w)))
				for range cycles {
					worker.cycle(fmt.Sprint("job", w), millis(0.1))
				}
			})
		}
		wg.Wait()
		l.atMost("time per cycle", time.Since(began)/(workers*cycles), 1000.0/450)
	})
}

func TestLatencyByClusterSize(t *testing.T) {
	testutil.SkipRace(t)
	t.Parallel()
	t.Run("one", func(t *testing.T) {
		runLatencyTest(t, hardware{nodes: 1, roundTrip: 1, sync: 4}, func(l latencyTest) {
			l.expect(l.load(200, 200), 20, 45) // a single node is not paced
		})
	})
	t.Run("five", func(t *testing.T) {
		runLatencyTest(t, hardware{nodes: 5, roundTrip: 1, sync: 4}, latencyTest.expectPaced)
	})
}

func TestLatencyWithDisturbance(t *testing.T) {
	testutil.SkipRace(t)
	t.Parallel()
	for name, test := range map[string]func(latencyTest){
		"syncs vary": func(l latencyTest) {
			l.varySync(4, 0.4, millis(4))
			l.expect(l.load(200, 400), 12, 30)
		},
		"disks stall once": func(l latencyTest) {
			for _, m := range l.machines {
				m.disk.Stall()
				time.AfterFunc(millis(300), m.disk.Unstall)
			}
			l.expectNoStall(1, 330)
			l.expectPaced()
		},
		"disks become faster and slower": func(l latencyTest) {
			l.setSync(0.1)
			l.expectNoStall(1, 4)
			l.setSync(4)
			l.expectNoStall(4, 25)
			l.expectPaced()
		},
		"links become slower and faster": func(l latencyTest) {
			undo := l.addRoundTrip(l.Leader().ID(), 30)
			l.expectNoStall(4, 2*36)
			l.expect(l.load(200, 200), 42, 52)
			undo()
			l.expectNoStall(1, 2*36)
			l.expectPaced()
		},
		"distant follower": func(l latencyTest) {
			l.addRoundTrip(l.Follower().ID(), 30)
			l.expectPaced()
		},
		"frozen follower": func(l latencyTest) {
			id := l.Follower().ID()
			l.Pause(id)
			l.expectNoStall(2, 15)
			l.Resume(id)
			l.expectPaced()
		},
		"only the distant follower responds": func(l latencyTest) {
			followers := l.others(l.Leader().ID())
			l.addRoundTrip(followers[0], 30)
			l.Pause(followers[1])
			defer l.Resume(followers[1])
			l.expectNoStall(4, 2*36)
			l.expect(l.load(200, 200), 42, 52)
		},
		"non-voter joins": func(l latencyTest) {
			id := l.Follower().ID()
			var wg sync.WaitGroup
			defer wg.Wait()
			wg.Go(func() { l.expectNoStall(3, 30) })
			l.LoseDisk(id)
			l.Start(id) // returns after the promotion
			l.setSync(4)
			wg.Wait()
			l.expectPaced()
		},
		"new leader": func(l latencyTest) {
			l.Kill(l.Leader().ID())
			l.caller = l.ClientOf(l.Leader().ID())
			l.cycle("connect", 0)
			l.expectNoStall(1, 25)
			l.expectPaced()
		},
	} {
		t.Run(name, func(t *testing.T) { runLatencyTest(t, cloudDisks, test) })
	}
}
