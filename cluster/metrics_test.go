package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/server/host"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
)

// A metricsHarness is a harness with a metrics registry for each node.
type metricsHarness struct {
	*harness
	registries map[string]*prometheus.Registry
}

func startWithMetrics(t *testing.T, n int, tune func(*cluster.Config)) metricsHarness {
	t.Helper()
	s := metricsHarness{registries: map[string]*prometheus.Registry{}}
	s.harness = startHarness(t, n, func(cfg *cluster.Config) {
		s.register(cfg)
		if tune != nil {
			tune(cfg)
		}
	})
	return s
}

// register gives a node its own registry.
func (s metricsHarness) register(cfg *cluster.Config) {
	s.registries[cfg.ID] = prometheus.NewRegistry()
	cfg.Metrics = s.registries[cfg.ID]
}

// families returns a node's metrics by name.
func (s metricsHarness) families(id string) map[string]*dto.MetricFamily {
	s.t.Helper()
	gathered, err := s.registries[id].Gather()
	if err != nil {
		s.t.Fatalf("gather from %s: %v", id, err)
	}
	all := map[string]*dto.MetricFamily{}
	for _, f := range gathered {
		all[f.GetName()] = f
	}
	return all
}

// sum adds up the series of a metric that have the given labels ("name=value") on all nodes. For a
// histogram, it adds the sample counts.
func (s metricsHarness) sum(name string, labels ...string) (sum float64) {
	s.t.Helper()
	for id := range s.nodes {
		for _, m := range s.families(id)[name].GetMetric() {
			has := map[string]bool{}
			for _, l := range m.GetLabel() {
				has[l.GetName()+"="+l.GetValue()] = true
			}
			wanted := true
			for _, l := range labels {
				wanted = wanted && has[l]
			}
			if wanted {
				sum += m.GetCounter().GetValue() + m.GetGauge().GetValue() + float64(m.GetHistogram().GetSampleCount())
			}
		}
	}
	return sum
}

// cycle concurrently acquires and releases the given number of locks.
func cycle(t *testing.T, c *client.Client, prefix string, names int) {
	t.Helper()
	ctx := testContext(t)
	var wg sync.WaitGroup
	for i := range names {
		wg.Go(func() {
			svc := c.Fork()
			name := fmt.Sprint(prefix, i)
			if info, err := svc.Acquire(ctx, name, "owner", time.Minute); err != nil || info.Status != sema.Acquired {
				t.Errorf("acquire %s: %v %v", name, info.Status, err)
			}
			if err := svc.Release(ctx, name); err != nil {
				t.Errorf("release %s: %v", name, err)
			}
		})
	}
	wg.Wait()
}

// wantSum checks the result of sum.
func (s metricsHarness) wantSum(want float64, name string, labels ...string) {
	s.t.Helper()
	if got := s.sum(name, labels...); got != want {
		s.t.Errorf("%s{%s}: got %v, want %v", name, strings.Join(labels, ","), got, want)
	}
}

// By the time a client has its responses, the nodes have counted exactly its calls, whether they were
// streamed, unary or in-process.
func TestMetricsCountCalls(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		s := startWithMetrics(t, 3, nil)
		ctx := testContext(t)
		cycle(t, s.client(), "stream-", 200)
		s.wantSum(200, "sema_calls_total", "from=client", "method=Acquire", "code=OK")
		s.wantSum(200, "sema_calls_total", "from=client", "method=Release", "code=OK")
		s.wantSum(200, "sema_call_seconds", "from=client", "method=Release")
		cycle(t, s.connect(client.Config{Unary: true}), "unary-", 50)
		s.wantSum(250, "sema_calls_total", "from=client", "method=Acquire")
		s.wantSum(250, "sema_acquires_total", "from=client", "status=ACQUIRED")
		s.wantSum(250, "sema_grants_total", "to=free")
		s.wantSum(250, "sema_holds_ended_total", "how=released")
		s.wantSum(250, "sema_hold_seconds")
		s.wantSum(0, "sema_holds")

		for i, unary := range []bool{false, true} {
			c := s.connect(client.Config{Unary: unary})
			if _, err := c.Get(ctx, "missing"); !errors.Is(err, sema.ErrNotFound) {
				t.Fatal(err)
			}
			s.wantSum(float64(i+1), "sema_calls_total", "from=client", "method=Get", "code=NOT_FOUND")
			s.wantSum(0, "sema_calls_total", "from=client", "method=Get", "code=OK")
		}
		cycle(t, localClient(t, s.follower()), "process-", 10)
		s.wantSum(10, "sema_calls_total", "from=process", "method=Acquire", "code=OK")
		s.wantSum(250, "sema_calls_total", "from=client", "method=Acquire")
		if got := s.sum("sema_calls_total", "from=peer", "method=Acquire"); got < 10 {
			t.Errorf("got %v forwarded acquires, want at least 10", got)
		}
		if writes, entries := s.sum("sema_disk_write_seconds", "what=log"), s.sum("sema_entry_commands"); writes < entries || entries < 1 {
			t.Errorf("got %v log writes for %v entries", writes, entries)
		}
	})
}

// A wait that reaches its own deadline counts as DEADLINE_EXCEEDED and not as a failure, whether the
// client or the node notices first.
func TestMetricsCountTimedOutWaits(t *testing.T) {
	t.Parallel()
	for name, unary := range map[string]bool{"stream": false, "unary": true} {
		runSimulated(t, name, func(t *testing.T) {
			s := startWithMetrics(t, 1, nil)
			c := s.connect(client.Config{Unary: unary})
			acquire(t, c, "a", "first", time.Minute)
			const waits = 10
			var wg sync.WaitGroup
			for range waits {
				wg.Go(func() {
					ctx, cancel := context.WithTimeout(context.Background(), 300*time.Millisecond)
					defer cancel()
					if _, err := c.Fork().(sema.Waiter).AcquireWait(ctx, "a", "second", time.Minute, nil); err == nil {
						t.Error("a waiter acquired a held lock")
					}
				})
			}
			wg.Wait()
			time.Sleep(time.Second)
			s.wantSum(waits, "sema_calls_total", "from=client", "method=Wait", "code=DEADLINE_EXCEEDED")
			s.wantSum(waits, "sema_calls_total", "from=client", "method=Wait")
		})
	}
}

func TestMetricsReportConfiguredVersion(t *testing.T) {
	simulate(t, func(t *testing.T) {
		s := startWithMetrics(t, 1, func(cfg *cluster.Config) { cfg.Version = "v1.2.3" })
		s.wantSum(1, "sema_build_info", "version=v1.2.3")
	})
}

// A grant is counted once, even if the client retries because the response was lost.
func TestMetricsCountRetriedGrantOnce(t *testing.T) {
	simulate(t, func(t *testing.T) {
		s := startWithMetrics(t, 1, nil)
		b := s.leader().Backend()
		req := wire.AcquireRequest{Name: "a", Owner: "owner", Timeout: time.Minute, Attempt: sema.Attempt{Client: [16]byte{1}, Seq: 1, LowestOpen: 1}}
		for range 3 {
			if info, err := b.Acquire(testContext(t), req); err != nil || info.Status != sema.Acquired {
				t.Fatal(info, err)
			}
			req.Retry = true
		}
		s.wantSum(1, "sema_holds")
		s.wantSum(1, "sema_grants_total", "to=free")
	})
}

// An adjustableClock has a wall clock that the test can set.
type adjustableClock struct {
	host.Clock
	ahead *atomic.Int64
}

func (c adjustableClock) Wall() time.Time { return c.Clock.Wall().Add(time.Duration(c.ahead.Load())) }

func TestMetricsReportWallClockJumps(t *testing.T) {
	simulate(t, func(t *testing.T) {
		var ahead atomic.Int64
		s := startWithMetrics(t, 1, func(cfg *cluster.Config) { cfg.Host.Clock = adjustableClock{cfg.Host.Clock, &ahead} })
		for _, want := range []time.Duration{0, time.Hour, -time.Hour} {
			ahead.Store(int64(want))
			if got := s.sum("sema_cluster_time_lag_seconds"); math.Abs(got-want.Seconds()) > 1 {
				t.Errorf("wall clock offset %v: got a lag of %v s", want, got)
			}
		}
	})
}

// unwritable is a disk that fails to create snapshots.
type unwritable struct{ host.Disk }

func (unwritable) Create(raft.SnapshotVersion, uint64, uint64, raft.Configuration, uint64, raft.Transport) (raft.SnapshotSink, error) {
	return nil, fs.ErrPermission
}

func TestMetricsCountFailedSnapshots(t *testing.T) {
	simulate(t, func(t *testing.T) {
		s := startWithMetrics(t, 1, func(cfg *cluster.Config) {
			cfg.SnapshotInterval = 10 * time.Millisecond
			cfg.SnapshotThreshold = 16
			wrapDisk(cfg, func(d host.Disk) host.Disk { return unwritable{d} })
		})
		c := s.connect(client.Config{Unary: true})
		for i := range 40 {
			acquire(t, c, fmt.Sprint("a", i), "owner", time.Minute)
		}
		testutil.Until(t, "a snapshot has failed", func() bool { return s.sum("sema_snapshots_total", "result=failed") != 0 })
		s.wantSum(0, "sema_snapshots_total", "result=ok")
	})
}

func TestMetricsDistinguishReleaseCauses(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		s := startWithMetrics(t, 3, nil)
		ctx := testContext(t)
		a := s.client()
		b := s.client()
		acquire(t, a, "queue", "first", time.Minute)
		waiting := make(chan error, 1)
		go func() {
			_, err := b.AcquireWait(ctx, "queue", "second", time.Minute, nil)
			waiting <- err
		}()
		testutil.Eventually(t, "the waiter is counted", func() error {
			if s.sum("sema_tickets") != 1 || s.sum("sema_open_calls", "from=client") != 1 {
				return fmt.Errorf("%v waiters, %v open calls", s.sum("sema_tickets"), s.sum("sema_open_calls", "from=client"))
			}
			return nil
		})
		s.wantSum(1, "sema_holds")
		if err := a.Release(ctx, "queue"); err != nil {
			t.Fatal(err)
		}
		if err := <-waiting; err != nil {
			t.Fatal(err)
		}
		s.wantSum(1, "sema_grants_total", "to=line")
		s.wantSum(1, "sema_wait_seconds")
		s.wantSum(0, "sema_tickets")
		s.wantSum(1, "sema_calls_total", "from=client", "method=Wait", "code=OK")

		held := acquire(t, a, "forced", "first", time.Minute)
		if _, err := b.ForceRelease(ctx, "forced", held.Token); err != nil {
			t.Fatal(err)
		}
		s.wantSum(1, "sema_holds_ended_total", "how=forced")

		acquire(t, a, "late", "first", 100*time.Millisecond)
		testutil.Eventually(t, "the expired lock is counted", func() error {
			if n := s.sum("sema_overdue_holds"); n != 1 {
				return fmt.Errorf("got %v", n)
			}
			return nil
		})
		if info := acquire(t, b, "late", "second", time.Minute); info.Status != sema.ForcedReleased {
			t.Fatal(info.Status)
		}
		s.wantSum(1, "sema_holds_ended_total", "how=expired")
		s.wantSum(1, "sema_acquires_total", "status=FORCED_RELEASED")
	})
}

func TestLeaderMetricsFollowLeadership(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		s := startWithMetrics(t, 3, nil)
		onlyLeaders := []string{"sema_holds", "sema_tickets", "sema_overdue_holds", "sema_queue_commands", "sema_queue_limit_commands",
			"sema_cluster_time_seconds", "sema_cluster_time_lag_seconds", "sema_lease_age_seconds"}
		checkExports := func() {
			t.Helper()
			testutil.Eventually(t, "only the leader exports the leader's metrics", func() error {
				leader := s.leader()
				for id := range s.nodes {
					families := s.families(id)
					for _, name := range onlyLeaders {
						if (families[name] != nil) != (id == leader.ID()) {
							return fmt.Errorf("the leader is %s; %s exports %s: %v", leader.ID(), id, name, families[name] != nil)
						}
					}
				}
				return nil
			})
		}
		checkExports()
		acquire(t, s.client(), "a", "owner", time.Minute)
		before := s.sum("sema_leader_changes_total")
		old := s.leader()
		old.HandOver()
		testutil.Eventually(t, "another node is the leader", func() error {
			if l := s.leading(); l == nil || l == old {
				return errors.New("no new leader")
			}
			return nil
		})
		checkExports()
		s.wantSum(1, "sema_holds")
		if after := s.sum("sema_leader_changes_total"); after <= before {
			t.Errorf("got %v leader changes after the transfer, want more than %v", after, before)
		}
		s.wantSum(1, "sema_raft_state", "state=leader")
	})
}

func TestSnapshotsAreCountedAndLogged(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		s := startWithMetrics(t, 1, func(cfg *cluster.Config) {
			cfg.SnapshotInterval = 10 * time.Millisecond
			cfg.SnapshotThreshold = 16
		})
		c := s.connect(client.Config{Unary: true})
		for i := range 40 { // one entry each
			acquire(t, c, fmt.Sprint("a", i), "owner", time.Minute)
		}
		testutil.Eventually(t, "a snapshot is taken", func() error {
			if s.sum("sema_snapshots_total", "result=ok") == 0 || s.sum("sema_snapshot_bytes") == 0 {
				return errors.New("no snapshot")
			}
			return nil
		})
		s.close("n1")
		s.start("n1")
		s.wantSum(1, "sema_snapshot_restores_total")
		s.awaitLog("snapshot taken")
		s.awaitLog("snapshot restored")
	})
}

// Nodes in one process need separate registries or a distinguishing label. Otherwise the second node
// fails to open, with an error that names the fix.
func TestNodesNeedSeparateRegistries(t *testing.T) {
	simulate(t, func(t *testing.T) {
		registry := prometheus.NewRegistry()
		h := newHarness(t, 2, func(cfg *cluster.Config) { cfg.Metrics = registry })
		h.start("n1")
		if _, err := cluster.Open(context.Background(), h.cfgs["n2"]); err == nil || !strings.Contains(err.Error(), "its own registry") {
			t.Fatalf("second node with the same registry: got %v, want an error with the fix", err)
		}
		h.close("n1")
		if left, err := registry.Gather(); err != nil || len(left) > 0 {
			t.Fatalf("a closed node exports %d metrics: %v", len(left), err)
		}
		registry = prometheus.NewRegistry()
		for id, cfg := range h.cfgs {
			cfg.Metrics = prometheus.WrapRegistererWith(prometheus.Labels{"node": id}, registry)
			h.cfgs[id] = cfg
			h.start(id)
		}
		h.leader()
		if all, err := registry.Gather(); err != nil || len(all) == 0 {
			t.Fatalf("two labeled nodes: %d metrics, %v", len(all), err)
		}
	})
}
