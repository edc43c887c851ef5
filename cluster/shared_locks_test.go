package cluster_test

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/testutil"
)

// With four permits, four clients hold the lock with distinct slots, and a fifth gets the first slot
// that is released.
func TestPermitsLimitHolders(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 3, nil)
		c := localClient(t, h.follower())
		four := client.LockOptions{Permits: 4}
		var locks []*client.Lock
		var slots []int
		for range 4 {
			l, err := c.Lock(t.Context(), "exports", four)
			if err != nil {
				t.Fatal(err)
			}
			locks = append(locks, l)
			slots = append(slots, l.Slots()...)
		}
		if slices.Sort(slots); !slices.Equal(slots, []int{0, 1, 2, 3}) {
			t.Errorf("got slots %v, want 0 to 3", slots)
		}
		if want := fmt.Sprintf("%d,%d,%d,%d", locks[3].Token(), locks[2].Token(), locks[1].Token(), locks[0].Token()); locks[3].Fence() != want {
			t.Errorf("got fence %s, want %s", locks[3].Fence(), want)
		}
		for _, opts := range []client.LockOptions{four, {}, {Shared: true, Weight: 2}} {
			if _, err := c.TryLock(t.Context(), "exports", opts); !errors.Is(err, sema.ErrHeld) {
				t.Errorf("fifth acquire with %+v: got %v, want ErrHeld", opts, err)
			}
		}
		fifth := make(chan *client.Lock, 1)
		go func() {
			l, err := c.Lock(t.Context(), "exports", four)
			if err != nil {
				t.Error(err)
			}
			fifth <- l
		}()
		testutil.Eventually(t, "the fifth client is queued", func() error {
			if info, err := c.Get(t.Context(), "exports"); err != nil || info.Waiting != 1 {
				return fmt.Errorf("%+v, %v", info, err)
			}
			return nil
		})
		if err := locks[2].Unlock(t.Context()); err != nil {
			t.Error(err)
		}
		l := <-fifth
		if l == nil || !slices.Equal(l.Slots(), locks[2].Slots()) {
			t.Fatalf("the fifth client got slots %v, want %v", l.Slots(), locks[2].Slots())
		}
	})
}

// Readers share the lock, and later readers do not starve a waiting writer. The leader reclaims expired
// read locks only when that admits the writer.
func TestReadersDoNotStarveWriter(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 3, nil)
		c := localClient(t, h.leader())
		const dead = 3
		for range dead { // never renewed
			if info, err := c.WithTerms(sema.Terms{Shared: true}).Acquire(t.Context(), "doc", "dead reader", time.Second); err != nil || info.Status != sema.Acquired {
				t.Fatalf("%+v, %v", info, err)
			}
		}
		reader, err := c.Lock(t.Context(), "doc", client.LockOptions{Shared: true})
		if err != nil {
			t.Fatal(err)
		}
		var wg sync.WaitGroup
		order := make(chan string, 2)
		begin := func(who string, opts client.LockOptions) {
			wg.Go(func() {
				l, err := c.Lock(t.Context(), "doc", opts)
				if err != nil {
					t.Error(err)
					return
				}
				order <- who
				if err := l.Unlock(t.Context()); err != nil {
					t.Error(err)
				}
			})
		}
		waiting := func(n int) {
			testutil.Eventually(t, "the waiters are queued", func() error {
				if info, err := c.Get(t.Context(), "doc"); err != nil || info.Waiting != n {
					return fmt.Errorf("%+v, %v", info, err)
				}
				return nil
			})
		}
		begin("writer", client.LockOptions{})
		waiting(1)
		begin("late reader", client.LockOptions{Shared: true})
		waiting(2)
		if info := reader.Info(); info.Sharing().Holders != 1+dead {
			t.Errorf("expired readers were reclaimed although that admits no waiter: %+v", info.Sharing())
		}
		if err := reader.Unlock(t.Context()); err != nil {
			t.Error(err)
		}
		wg.Wait()
		if first := <-order; first != "writer" {
			t.Errorf("the %s was granted first, want the writer", first)
		}
	})
}

// A lock that is released before its minimum hold time stays held until then, and is free immediately
// afterwards. Releasing it twice is not an error.
func TestMinimumHoldTimeDelaysRelease(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 3, nil)
		c := localClient(t, h.leader())
		const atLeast = 2 * time.Second
		began := time.Now()
		job := c.WithTerms(sema.Terms{AtLeast: atLeast})
		acquire(t, job, "report", "job", time.Minute)
		for range 2 {
			if err := job.Release(t.Context(), "report"); err != nil {
				t.Error(err)
			}
		}
		info, err := job.Get(t.Context(), "report")
		if err != nil || !info.Sharing().Finished || info.Status != sema.OwnedBySomeoneElse {
			t.Errorf("got %+v, %v, want a finished lock that is still held", info, err)
		}
		next, err := c.Lock(t.Context(), "report", client.LockOptions{AtLeast: time.Minute})
		if err != nil {
			t.Fatal(err)
		}
		if took := time.Since(began); took < atLeast || took > atLeast+200*time.Millisecond {
			t.Errorf("the next holder acquired the lock after %v, want the minimum hold time", took)
		}
		if _, err := c.TryLock(t.Context(), "report", client.LockOptions{}); !errors.Is(err, sema.ErrHeld) {
			t.Errorf("before the unlock: got %v, want ErrHeld", err)
		}
		for range 2 {
			if err := next.Unlock(t.Context()); err != nil {
				t.Error(err)
			}
		}
		if _, err := c.TryLock(t.Context(), "report", client.LockOptions{}); !errors.Is(err, sema.ErrHeld) {
			t.Errorf("during the minimum hold time: got %v, want ErrHeld", err)
		}
	})
}

// A lock can have more readers than fit in one log entry. Counting, forced release, granting and expiry
// must all handle that.
func TestReadersCanExceedOneEntry(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		const readers = 600
		s := startWithMetrics(t, 1, nil)
		c := s.client()
		read := func(timeout time.Duration) {
			t.Helper()
			var wg sync.WaitGroup
			for worker := range 50 {
				wg.Go(func() {
					for i := worker; i < readers; i += 50 {
						if info, err := c.WithTerms(sema.Terms{Shared: true}).Acquire(testContext(t), "doc", "reader", timeout); err != nil || info.Status != sema.Acquired {
							t.Errorf("%+v, %v", info, err)
						}
					}
				})
			}
			wg.Wait()
		}
		holds := func(want, names float64) {
			t.Helper()
			if got, locks := s.sum("sema_holds"), s.sum("sema_held_names"); got != want || locks != names {
				t.Errorf("got %v holders of %v locks, want %v of %v", got, locks, want, names)
			}
		}
		read(time.Hour)
		holds(readers, 1)
		found, err := c.CountHolds(testContext(t), "d")
		if err != nil || found.Count != readers {
			t.Fatalf("%+v, %v", found, err)
		}
		acquire(t, c, "documents", "other", time.Hour)
		if ended, err := c.ForceReleaseAll(testContext(t), found, nil); err != nil || ended != (client.Ended{Holds: readers}) {
			t.Errorf("%+v, %v", ended, err)
		}
		holds(1, 1)

		// Every reader queued behind a writer is notified of its grant, even if the grant is in a later
		// entry.
		writer, err := c.Lock(testContext(t), "doc", client.LockOptions{})
		if err != nil {
			t.Fatal(err)
		}
		var waiting sync.WaitGroup
		for range readers {
			waiting.Go(func() {
				if _, err := c.Lock(testContext(t), "doc", client.LockOptions{Shared: true}); err != nil {
					t.Error(err)
				}
			})
		}
		testutil.Eventually(t, "all readers are queued", func() error {
			if tickets := s.sum("sema_tickets"); tickets != readers {
				return fmt.Errorf("got %v waiters", tickets)
			}
			return nil
		})
		if err := writer.Unlock(testContext(t)); err != nil {
			t.Error(err)
		}
		waiting.Wait()
		holds(readers+1, 2)
		if found, err = c.CountHolds(testContext(t), "doc"); err != nil {
			t.Fatal(err)
		}
		if ended, err := c.ForceReleaseAll(testContext(t), found, nil); err != nil || ended.Holds != readers+1 {
			t.Errorf("%+v, %v", ended, err)
		}

		read(sema.MinTimeout)
		if writer, err = c.Lock(testContext(t), "doc", client.LockOptions{}); err != nil {
			t.Fatal(err)
		}
		holds(1, 1)
		if expired := s.sum("sema_holds_ended_total", "how=expired"); expired != readers {
			t.Errorf("got %v expirations, want %d", expired, readers)
		}
		if err := writer.Unlock(testContext(t)); err != nil {
			t.Error(err)
		}
	})
}

// The leader frees a released lock when its minimum hold time ends, even if no client wants it.
func TestLockIsFreedAfterMinimumHoldTime(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		s := startWithMetrics(t, 1, nil)
		c := s.client()
		l, err := c.TryLock(testContext(t), "report", client.LockOptions{AtLeast: 500 * time.Millisecond})
		if err != nil {
			t.Fatal(err)
		}
		if err := l.Unlock(testContext(t)); err != nil {
			t.Fatal(err)
		}
		testutil.Eventually(t, "the lock is free", func() error {
			if holds := s.sum("sema_holds"); holds != 0 {
				return fmt.Errorf("got %v holders, %v of them finished", holds, s.sum("sema_finished_holds"))
			}
			return nil
		})
		if released := s.sum("sema_holds_ended_total", "how=released"); released != 1 {
			t.Errorf("got %v releases, want 1", released)
		}
	})
}

// One entry makes a bounded number of grants. A leader that starts with grants outstanding must make
// them without any client request.
func TestNewLeaderMakesOutstandingGrants(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		const readers = 1000
		file := alteredBackup(t, takeBackup(t, startHarness(t, 1, nil).client()), func(m *fsm.Machine) {
			apply := func(commands ...fsm.Command) {
				data, err := fsm.AppendBatch(nil, fsm.Batch{Stamp: fsm.Stamp{Term: 1, Clock: m.Clock()}, Commands: commands})
				if err != nil {
					t.Fatal(err)
				}
				if err := m.Follow(&raft.Log{Term: 1, Data: data}); err != nil {
					t.Fatal(err)
				}
			}
			apply(fsm.Command{Kind: fsm.Acquire, Name: "doc", Owner: "writer", Timeout: time.Hour})
			for i := range readers {
				client := sema.ClientID{1, byte(i), byte(i >> 8)}
				apply(fsm.Command{Kind: fsm.Acquire, Name: "doc", Owner: "reader", Timeout: time.Hour, Wait: true,
					Terms: &sema.Terms{Shared: true}, Attempt: sema.Attempt{Client: client, Seq: 1, LowestOpen: 1}})
			}
			apply(fsm.Command{Kind: fsm.ForceRelease, Name: "doc", Token: m.Facts().LastToken})
			if !m.Unserved() {
				t.Error("one entry made all the grants, so the test checks nothing")
			}
		}, func(*fsm.Facts) {})

		registry := prometheus.NewRegistry()
		h := newDiskHarness(t, 1, func(c *cluster.Config) {
			c.Metrics = registry
			c.WaiterGrace = time.Hour
		})
		cfg := h.cfgs["n1"]
		if _, err := cluster.Restore(t.Context(), cluster.RestoreConfig{ID: "n1", LogStore: cheapStore, DataDir: cfg.DataDir, Peers: cfg.Peers}, bytes.NewReader(file)); err != nil {
			t.Fatal(err)
		}
		h.start("n1")
		s := metricsHarness{h, map[string]*prometheus.Registry{"n1": registry}}
		testutil.Eventually(t, "all readers hold the lock", func() error {
			if holds := s.sum("sema_holds"); holds != readers {
				return fmt.Errorf("got %v holders", holds)
			}
			return nil
		})
	})
}
