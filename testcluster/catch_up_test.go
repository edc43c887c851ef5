package testcluster

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/lib/wakeup"
	"github.com/semanode/sema/internal/testkit/memnet"
	"github.com/semanode/sema/internal/testutil"
)

// normalRequest is the number of entries that raft itself puts in a full request.
const normalRequest = 64

// A catchUpTest is a cluster with one distant follower. All times are virtual.
type catchUpTest struct {
	*Cluster
	t                 *testing.T
	leader, near, far string
	requests          *requestLog
}

// runCatchUpTest runs test while the distant follower is stopped.
func runCatchUpTest(t *testing.T, roundTrip time.Duration, test func(catchUpTest)) {
	testutil.Slow(t)
	t.Parallel()
	requests := new(requestLog)
	opts := Options{ElectionTimeout: max(10*roundTrip, time.Second), Tune: func(cfg *cluster.Config) {
		cfg.SnapshotThreshold = 1 << 40 // the follower must catch up from the log
		wrap := cfg.Host.WrapTransport
		cfg.Host.WrapTransport = func(inner raft.Transport) raft.Transport {
			return wrap(loggingTransport{inner.(fullTransport), requests})
		}
	}}
	Run(t, opts, func(t *testing.T, c *Cluster) {
		leader := c.Leader().ID()
		followers := c.others(leader)
		u := catchUpTest{Cluster: c, t: t, leader: leader, near: followers[0], far: followers[1], requests: requests}
		c.Stop(u.far)
		defer c.net.Impose(&memnet.Rule{Delay: roundTrip / 2, Match: involving(u.far)})()
		test(u)
	})
}

type fullTransport interface {
	raft.Transport
	raft.WithPreVote
	raft.WithClose
}

// loggingTransport records the requests with entries that are sent outside a pipeline.
type loggingTransport struct {
	fullTransport
	log *requestLog
}

type requestLog struct {
	mu   sync.Mutex
	sent []sentRequest
}

type sentRequest struct {
	entries, bytes int
	failed         bool
}

func (t loggingTransport) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest,
	resp *raft.AppendEntriesResponse) error {
	err := t.fullTransport.AppendEntries(id, target, args, resp)
	request := sentRequest{entries: len(args.Entries), failed: err != nil}
	for _, entry := range args.Entries {
		request.bytes += len(entry.Data)
	}
	t.log.mu.Lock()
	defer t.log.mu.Unlock()
	if request.entries > 0 {
		t.log.sent = append(t.log.sent, request)
	}
	return err
}

// take returns the requests since the last call.
func (l *requestLog) take() []sentRequest {
	l.mu.Lock()
	defer l.mu.Unlock()
	sent := l.sent
	l.sent = nil
	return sent
}

func (r sentRequest) isExtended() bool { return r.entries > normalRequest }

// write acquires and releases some locks n times. That takes about 2n entries, because concurrent requests share one.
func (u catchUpTest) write(n, acquires int, owner string) {
	leader := u.Node(u.leader)
	for range n {
		var requests sync.WaitGroup
		for i := range acquires {
			requests.Go(func() {
				if _, err := leader.Acquire(u.t.Context(), fmt.Sprint("job", i), owner, time.Hour); err != nil {
					u.t.Error(err)
				}
			})
		}
		requests.Wait()
		for i := range acquires {
			requests.Go(func() {
				if err := leader.Release(u.t.Context(), fmt.Sprint("job", i)); err != nil {
					u.t.Error(err)
				}
			})
		}
		requests.Wait()
	}
}

func (u catchUpTest) applied(id string) uint64 { return u.machine(id).replica().Progress().Index }

// startFar starts the distant follower, and waits until it has received its first entries.
func (u catchUpTest) startFar() {
	u.Start(u.far)
	before := nodeStatus(u.Node(u.far)).CommitIndex
	u.await("the distant follower receives entries", func() bool { return nodeStatus(u.Node(u.far)).CommitIndex > before+normalRequest/2 })
}

// await returns how long it took until the condition held.
func (u catchUpTest) await(condition string, holds func() bool) time.Duration {
	u.t.Helper()
	began := time.Now()
	testutil.Until(u.t, condition, holds)
	return time.Since(began)
}

func (u catchUpTest) awaitCaughtUp(index uint64) time.Duration {
	u.t.Helper()
	return u.await("the distant follower has caught up", func() bool { return u.applied(u.far) >= index })
}

// At 64 entries per round trip, the grant would take 9 s.
func TestDistantFollowerSoonReplacesFailedOne(t *testing.T) {
	runCatchUpTest(t, 200*time.Millisecond, func(u catchUpTest) {
		u.write(1500, 1, "alice")
		u.startFar()
		u.Kill(u.near)
		began := time.Now()
		_, err := u.Node(u.leader).Acquire(u.t.Context(), "next", "bob", time.Minute)
		if took := time.Since(began); err != nil || took > 2*time.Second {
			u.t.Errorf("the grant took %v, want at most 2s: %v", took, err)
		}
	})
}

// A pipeline carries at most six requests per round trip, which are too few for the second case unless they are extended.
func TestDistantFollowerKeepsUpWithBusyLeader(t *testing.T) {
	for name, tc := range map[string]struct {
		roundTrip time.Duration
		missed    int
	}{
		"after downtime": {200 * time.Millisecond, 1000},
		"in a pipeline":  {time.Second, 0},
	} {
		t.Run(name, func(t *testing.T) {
			runCatchUpTest(t, tc.roundTrip, func(u catchUpTest) {
				u.write(tc.missed, 1, "alice")
				u.Start(u.far)
				if tc.missed == 0 {
					u.write(1, 1, "alice")
					u.awaitCaughtUp(u.applied(u.leader))
					wakeup.Sleep(u.t.Context(), 5*tc.roundTrip)
				}
				first := u.applied(u.leader)
				const roundTrips = 16
				for began := time.Now(); time.Since(began) < roundTrips*tc.roundTrip; {
					u.write(1, 1, "alice")
				}
				perRoundTrip := (u.applied(u.leader) - first) / roundTrips
				lag := u.applied(u.leader) - u.applied(u.far)
				u.t.Logf("the leader wrote %d entries per round trip, and the lag is %d", perRoundTrip, lag)
				if perRoundTrip < 2*normalRequest || lag > 3*perRoundTrip {
					u.t.Error("want at least 128 entries per round trip, and a lag of at most three round trips")
				}
			})
		})
	}
}

func TestExtendedRequestsStayWithinOneMiB(t *testing.T) {
	runCatchUpTest(t, 20*time.Millisecond, func(u catchUpTest) {
		u.write(300, 40, strings.Repeat("o", sema.MaxOwnerBytes))
		u.Start(u.far)
		u.awaitCaughtUp(u.applied(u.leader))
		largest := 0
		for _, request := range u.requests.take() {
			if request.isExtended() {
				largest = max(largest, request.bytes)
			}
		}
		if largest < 1<<19 || largest > 1<<20 {
			u.t.Errorf("the largest extended request has %d bytes, want nearly 1 MiB", largest)
		}
	})
}

func TestCatchUpContinuesUnderNewLeader(t *testing.T) {
	changes := map[string]func(catchUpTest){
		"killed":   func(u catchUpTest) { u.Kill(u.leader) },
		"isolated": func(u catchUpTest) { u.Isolate(u.leader) },
		"replaced": func(u catchUpTest) {
			_, err := u.Node(u.leader).Client().TransferLeadership(u.t.Context(), u.near)
			testutil.Must(u.t, err)
		},
	}
	for name, change := range changes {
		t.Run(name, func(t *testing.T) {
			runCatchUpTest(t, 100*time.Millisecond, func(u catchUpTest) {
				u.write(750, 1, "alice")
				held, err := u.Node(u.leader).Acquire(u.t.Context(), "held", "alice", time.Hour)
				testutil.Must(u.t, err)
				last := u.applied(u.leader)
				u.Start(u.far)
				u.await("an extended request is sent", func() bool { return slices.ContainsFunc(u.requests.take(), sentRequest.isExtended) })
				if u.applied(u.far) >= last {
					u.t.Fatal("the follower has already caught up")
				}
				change(u)
				u.awaitCaughtUp(last)
				got, err := u.ClientOf(u.near, u.far).Get(u.t.Context(), "held")
				if err != nil || got.Token != held.Token {
					u.t.Errorf("got %+v, %v, want token %d", got, err, held.Token)
				}
				u.Heal()
			})
		})
	}
}

// At 256 kbit/s, a request of 1 MiB would time out. The leader depends on this follower, so it would also step down if
// entries delayed its heartbeats.
func TestFollowerCatchesUpOverSlowLink(t *testing.T) {
	runCatchUpTest(t, 20*time.Millisecond, func(u catchUpTest) {
		u.write(1500, 1, "alice")
		defer u.net.Impose(&memnet.Rule{BytesPerSecond: 32_000, Match: func(_, to string) bool { return to == u.far }})()
		u.startFar()
		term := nodeStatus(u.Node(u.leader)).Term
		u.Kill(u.near)
		took := u.awaitCaughtUp(u.applied(u.leader))
		u.t.Log("the catch-up took", took)
		if took > 15*time.Second {
			u.t.Errorf("the catch-up took %v, want at most 15s, as with normal requests", took)
		}
		if now := nodeStatus(u.Node(u.leader)).Term; now != term {
			u.t.Errorf("the term has changed from %d to %d", term, now)
		}
	})
}

func TestRequestAfterFailureHasNormalSize(t *testing.T) {
	runCatchUpTest(t, 100*time.Millisecond, func(u catchUpTest) {
		u.write(1500, 1, "alice")
		u.Start(u.far)
		u.await("an extended request is sent", func() bool { return slices.ContainsFunc(u.requests.take(), sentRequest.isExtended) })
		u.Silence(u.leader, u.far)
		var failures []sentRequest
		u.await("two requests have failed", func() bool {
			failures = append(failures, slices.DeleteFunc(u.requests.take(), func(r sentRequest) bool { return !r.failed })...)
			return len(failures) >= 2
		})
		if got := failures[1].entries; got != normalRequest {
			u.t.Errorf("the request after a failure has %d entries, want %d", got, normalRequest)
		}
		u.Heal()
		u.awaitCaughtUp(u.applied(u.leader))
	})
}
