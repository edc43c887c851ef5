package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
)

// sleepUntilExpired returns shortly after the lock's deadline.
func sleepUntilExpired(info sema.Info) { time.Sleep(time.Until(info.ExpiresAt) + 20*time.Millisecond) }

// acquireAsBob acquires a lock without the node's own session, like a different client.
func acquireAsBob(t *testing.T, n *cluster.Node, name string) sema.Info {
	t.Helper()
	info, err := n.Backend().Acquire(t.Context(), wire.AcquireRequest{Name: name, Owner: "bob", Timeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	return info
}

func TestAcquireReclaimsExpiredLock(t *testing.T) {
	simulate(t, func(t *testing.T) {
		leader := startHarness(t, 1, nil).leader()
		ctx := t.Context()
		first := acquire(t, leader, "forced", "alice", 2*time.Second)
		if got := acquireAsBob(t, leader, "forced"); got.Status != sema.OwnedBySomeoneElse || got.Owner != "alice" {
			t.Fatalf("before the deadline: got %+v, want a rejection", got)
		}
		sleepUntilExpired(first)
		if got := acquireAsBob(t, leader, "forced"); got.Status != sema.ForcedReleased || got.Token != first.Token || got.Owner != "alice" {
			t.Fatalf("after the deadline: got %+v, want ForcedReleased", got)
		}
		if got := acquireAsBob(t, leader, "forced"); got.Status != sema.Acquired || got.Token <= first.Token {
			t.Fatalf("second acquire: got %+v, want a grant with a new token", got)
		}
		if _, err := leader.Touch(ctx, "forced"); !errors.Is(err, sema.ErrNotHeld) {
			t.Fatalf("renewal of a lost lock: got %v, want ErrNotHeld", err)
		}
		if err := leader.Release(ctx, "forced"); err != nil && !errors.Is(err, sema.ErrNotHeld) {
			t.Fatalf("release of a lost lock: %v", err)
		}
		if got := acquireAsBob(t, leader, "forced"); got.Status != sema.OwnedBySomeoneElse || got.Owner != "bob" {
			t.Fatalf("the previous holder's release freed the lock: %+v", got)
		}
	})
}

func TestLateRenewalSavesExpiredLock(t *testing.T) {
	simulate(t, func(t *testing.T) {
		leader := startHarness(t, 1, nil).leader()
		ctx := t.Context()
		first := acquire(t, leader, "saved", "alice", 2*time.Second)
		sleepUntilExpired(first)
		renewed, err := leader.Touch(ctx, "saved")
		if err != nil || !renewed.ExpiresAt.After(first.ExpiresAt) {
			t.Fatalf("late renewal: %+v, %v", renewed, err)
		}
		if got := acquireAsBob(t, leader, "saved"); got.Status != sema.OwnedBySomeoneElse {
			t.Fatalf("after the renewal: got %+v, want a rejection", got)
		}
	})
}

func TestAcquireReportsConcurrentRelease(t *testing.T) {
	simulate(t, func(t *testing.T) {
		leader := startHarness(t, 1, nil).leader()
		ctx := t.Context()
		testutil.Eventually(t, "a release commits between an acquire's check and its entry", func() error {
			first := acquire(t, leader, "race", "alice", sema.MinTimeout)
			sleepUntilExpired(first)
			var wg sync.WaitGroup
			statuses := make(chan sema.Status, 8)
			for range cap(statuses) {
				wg.Go(func() {
					info, err := leader.Backend().Acquire(ctx, wire.AcquireRequest{Name: "race", Owner: "bob", Timeout: time.Minute})
					if err != nil {
						t.Error(err)
					}
					statuses <- info.Status
					if info.Status == sema.Acquired {
						if _, err := leader.Backend().Release(ctx, wire.ReleaseRequest{Name: "race", Token: info.Token}); err != nil {
							t.Error(err)
						}
					}
				})
			}
			// The release may or may not come in time, but it must not free another client's lock.
			if err := leader.Release(ctx, "race"); err != nil && !errors.Is(err, sema.ErrNotHeld) {
				t.Error(err)
			}
			wg.Wait()
			close(statuses)
			for s := range statuses {
				if s == sema.ReleasedInTheMeanTime {
					return nil
				}
			}
			return errors.New("no acquire returned ReleasedInTheMeanTime")
		})
	})
}

func TestExpiredLockIsRemovedAfterRetention(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 1, func(c *cluster.Config) { c.OverdueRetention = 200 * time.Millisecond })
		leader := h.leader()
		abandoned := acquire(t, leader, "abandoned", "alice", sema.MinTimeout)
		kept := acquire(t, leader, "kept", "alice", time.Hour)
		backend := leader.Backend()
		testutil.Eventually(t, "the expired lock is removed", func() error {
			_, err := backend.Get(context.Background(), sema.GetRequest{Name: "abandoned", Stale: true})
			if errors.Is(err, sema.ErrNotFound) {
				return nil
			}
			return fmt.Errorf("got error %v, want ErrNotFound", err)
		})
		if early := time.Until(abandoned.ExpiresAt.Add(200 * time.Millisecond)); early > 50*time.Millisecond {
			t.Fatalf("the lock was removed %v before its retention ended", early)
		}
		if info, err := leader.Get(context.Background(), "kept"); err != nil || info.Token != kept.Token {
			t.Fatalf("a valid lock was removed: %+v, %v", info, err)
		}
		if n := leader.Heap(); n != 1 {
			t.Fatalf("the leader tracks %d deadlines, want 1", n)
		}
	})
}

func TestConcurrentCommandsAreBatched(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 1, nil)
		leader := h.leader()
		const workers, rounds = 64, 10
		before := leader.LastIndex()
		var wg sync.WaitGroup
		for w := range workers {
			wg.Go(func() {
				for range rounds {
					name := fmt.Sprintf("own/%d", w)
					if info := acquire(t, leader, name, "worker", time.Minute); info.Status != sema.Acquired {
						t.Errorf("acquire of a free lock: %+v", info)
					}
					if err := leader.Release(context.Background(), name); err != nil {
						t.Error(err)
					}
				}
			})
		}
		wg.Wait()
		if entries := leader.LastIndex() - before; entries > workers*rounds*2/4 {
			t.Fatalf("%d commands took %d entries, want at least 4 commands per entry", workers*rounds*2, entries)
		}
	})
}

// commandEntries returns the number of log entries with commands after the given index.
func commandEntries(t *testing.T, n *cluster.Node, after uint64) (count int) {
	t.Helper()
	testutil.Eventually(t, "the log is on disk", func() (err error) {
		count, err = n.CommandEntries(after)
		return err
	})
	return count
}

func TestPollingWritesNoEntries(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 1, nil)
		leader := h.leader()
		acquire(t, leader, "busy", "alice", time.Minute)
		before := leader.LastIndex()
		for range 1000 {
			if info := acquire(t, leader, "busy", "bob", time.Minute); info.Status != sema.OwnedBySomeoneElse {
				t.Fatalf("%+v", info)
			}
		}
		if entries := commandEntries(t, leader, before); entries > 0 {
			t.Fatalf("1,000 rejections wrote %d entries, want 0", entries)
		}
		retry := wire.AcquireRequest{Name: "busy", Owner: "bob", Timeout: time.Minute, Retry: true}
		if _, err := leader.Backend().Acquire(context.Background(), retry); err != nil {
			t.Fatal(err)
		}
		if entries := commandEntries(t, leader, before); entries != 1 {
			t.Fatalf("a retry wrote %d entries, want 1", entries)
		}
	})
}

func TestListAndStaleReads(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 3, nil)
		leader := h.leader()
		ctx := context.Background()
		for i := range 25 {
			acquire(t, leader, fmt.Sprintf("list/%02d", i), "alice", time.Minute)
		}
		acquire(t, leader, "other", "alice", time.Minute)
		var names []string
		for after := ""; ; {
			page, err := leader.Backend().List(ctx, sema.ListRequest{Prefix: "list/", After: after, Limit: 10})
			if err != nil {
				t.Fatal(err)
			}
			for _, info := range page.Infos {
				names = append(names, info.Name)
			}
			if after = page.Next; after == "" {
				break
			}
		}
		if len(names) != 25 || names[0] != "list/00" || names[24] != "list/24" {
			t.Fatalf("got %q, want list/00 to list/24", names)
		}
		follower := h.follower()
		if _, err := follower.Backend().List(ctx, sema.ListRequest{}); !errors.Is(err, sema.ErrNotLeader) {
			t.Fatalf("list on a follower: got %v, want ErrNotLeader", err)
		}
		testutil.Eventually(t, "the follower has all locks", func() error {
			page, err := follower.Backend().List(ctx, sema.ListRequest{Stale: true})
			if err == nil && len(page.Infos) != 26 {
				err = fmt.Errorf("got %d locks", len(page.Infos))
			}
			return err
		})
	})
}

func TestStampFromAnotherTermDoesNotMoveClock(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 1, nil)
		leader := h.leader()
		info := acquire(t, leader, "stamped", "alice", time.Minute)
		before := leader.Clock()
		term := leader.Term()
		forged := fsm.Batch{
			Stamp:    fsm.Stamp{Term: term - 1, Clock: before.Add(time.Hour), Wall: time.Now().Add(time.Hour).UnixNano()},
			Commands: []fsm.Command{{Kind: fsm.Expire, Name: "stamped", Token: info.Token, Deadline: fsm.Time(0)}, {Kind: fsm.Query, Name: "stamped"}},
		}
		future := leader.ApplyEntry(forged)
		if err := future.Error(); err != nil {
			t.Fatal(err)
		}
		results := future.Response().([]fsm.Result)
		if results[1].Err != nil || results[1].Info.Token != info.Token {
			t.Fatalf("query in an entry stamped in another term: got %+v, want the held lock", results[1])
		}
		if after := leader.Clock(); time.Duration(after-before) > time.Second {
			t.Fatalf("the stale stamp moved the clock from %d to %d", before, after)
		}
	})
}
