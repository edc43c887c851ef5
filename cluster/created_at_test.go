package cluster_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/core/lease"
	"github.com/semanode/sema/internal/server/host"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
)

// offsetClock is a clock whose time of day is wrong.
type offsetClock struct {
	host.Clock
	offset time.Duration
}

func (c offsetClock) Wall() time.Time { return c.Clock.Wall().Add(c.offset) }

// lockEachKind returns locks that were granted in every possible way. The client renews them.
func lockEachKind(t *testing.T, c *client.Client) (locks []*client.Lock) {
	t.Helper()
	lock := func(name string, opts client.LockOptions) {
		t.Helper()
		time.Sleep(1234567 * time.Nanosecond) // virtual: every grant has another time
		opts.TTL = 15 * time.Second
		l, err := c.Lock(t.Context(), name, opts)
		if err != nil {
			t.Fatal(err)
		}
		locks = append(locks, l)
	}
	lock("exclusive", client.LockOptions{})
	lock("limited", client.LockOptions{AtLeast: time.Minute, AtMost: time.Hour})
	for range 2 {
		lock("semaphore", client.LockOptions{Permits: 3})
		lock("shared", client.LockOptions{Shared: true})
	}
	lock("multi", client.LockOptions{Also: []sema.Part{{Name: "semaphore", Permits: 3}}})

	acquire(t, c, "queued", "expires", time.Second)
	lock("queued", client.LockOptions{})
	acquire(t, c, "confirmed", "expires", 6*time.Second)
	lock("confirmed", client.LockOptions{})
	acquire(t, c, "blocker", "expires", time.Second)
	lock("reserved", client.LockOptions{Also: []sema.Part{{Name: "blocker"}, {Name: "a"}}})

	forced := acquire(t, c, "forced", "is removed", time.Hour)
	lock("forced", client.LockOptions{Notify: func(sema.Place) {
		if _, err := c.ForceRelease(t.Context(), "forced", forced.Token); err != nil {
			t.Error(err)
		}
	}})
	return locks
}

// grantRetriedAndRevoked returns the response to a repeated acquire, and the grant of a lock that was then revoked.
func grantRetriedAndRevoked(t *testing.T, c *client.Client) []sema.Info {
	t.Helper()
	req := wire.AcquireRequest{Name: "retried", Owner: "alice", Timeout: time.Hour,
		Attempt: sema.Attempt{Client: sema.ClientID{1}, Seq: 1, LowestOpen: 1}}
	var retried sema.Info
	for range 2 {
		var err error
		if retried, err = c.Backend().Acquire(t.Context(), req); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second) // virtual
	}
	revoked := acquire(t, c, "revoked", "alice", time.Hour)
	if _, err := c.Revoke(t.Context(), "revoked", revoked.Token, time.Hour); err != nil {
		t.Fatal(err)
	}
	return []sema.Info{retried, revoked}
}

// checkCreationTimes renews every name of every grant, at every node and with every kind of call.
func (h *harness) checkCreationTimes(when string, grants []sema.Info) {
	var renewing sync.WaitGroup // concurrent renewals share their disk writes
	defer renewing.Wait()
	for id, node := range h.nodes {
		clients := map[string]*client.Client{
			"stream": h.clientAt(node, "", false), "unary": h.clientAt(node, "", true), "embedded": localClient(h.t, node),
		}
		for kind, c := range clients {
			for _, grant := range grants {
				renewing.Go(func() {
					if err := checkCreationTime(testContext(h.t), c, grant); err != nil {
						h.t.Errorf("%s, %s client of %s: lock %s: %v", when, kind, id, grant.Name, err)
					}
				})
			}
		}
	}
}

// checkCreationTime renews each name of a grant, alone and in a batch.
func checkCreationTime(ctx context.Context, c *client.Client, grant sema.Info) error {
	for _, part := range grant.Parts() {
		single, err := c.TouchToken(ctx, part.Name, grant.Token)
		if err != nil {
			return err
		}
		batch, err := c.Backend().TouchAll(ctx, wire.TouchAllRequest{Holds: []wire.HoldID{{Name: part.Name, Token: grant.Token}}})
		if err != nil {
			return err
		}
		want := grant.CreatedAt
		if want.IsZero() || !single.CreatedAt.Equal(want) || !batch[0].CreatedAt.Equal(want) {
			return fmt.Errorf("%s: got %v from Touch and %v from TouchAll, want %v", part.Name, single.CreatedAt, batch[0].CreatedAt, want)
		}
	}
	return nil
}

// restoreInPlace replaces the cluster with one that is restored from a backup, at the same addresses.
func (h *harness) restoreInPlace(file []byte) {
	h.t.Helper()
	h.closeAll()
	for id, cfg := range h.cfgs {
		cfg.DataDir = filepath.Join(h.t.TempDir(), id)
		restore := cluster.RestoreConfig{ID: id, LogStore: cheapStore, DataDir: cfg.DataDir, Peers: cfg.Peers}
		if _, err := cluster.Restore(h.t.Context(), restore, bytes.NewReader(file)); err != nil {
			h.t.Fatal(err)
		}
		h.cfgs[id] = cfg
	}
	h.startAll()
}

// Clients report a loss if a creation time changes, so it must not depend on the leader's clock or on how a node
// has obtained its state.
func TestLocksKeepCreationTimeThroughFailoverRestartAndRestore(t *testing.T) {
	simulate(t, func(t *testing.T) {
		var offset time.Duration
		h := startDiskHarness(t, 3, func(cfg *cluster.Config) {
			offset += time.Hour + time.Microsecond
			cfg.Host.Clock = offsetClock{cfg.Host.Clock, offset}
			cfg.LogStore = cheapStore
			cfg.SnapshotThreshold = 10
			cfg.SnapshotInterval = time.Second
		})
		c := h.client()
		locks := lockEachKind(t, c)
		grants := grantRetriedAndRevoked(t, c)
		for _, l := range locks {
			grants = append(grants, l.Info())
		}
		h.checkCreationTimes("at the start", grants)

		h.kill(h.leader().ID())
		h.checkCreationTimes("after a failover", grants)

		testutil.Until(t, "the leader has a snapshot", func() bool { return h.leader().LastSnapshot() != "0" })
		h.closeAll()
		h.startAll()
		h.checkCreationTimes("after a restart", grants)

		h.restoreInPlace(takeBackup(t, c))
		h.checkCreationTimes("after a restore", grants)

		time.Sleep(16 * time.Second) // virtual: longer than the TTL
		for _, l := range locks {
			if err := errors.Join(context.Cause(l.Context()), l.Unlock(t.Context())); err != nil {
				t.Errorf("%s: %v", l.Name(), err)
			}
		}
	})
}

func TestRecreatedClusterGrantsHigherTokens(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 1, nil)
		old := acquire(t, h.leader(), "job", "old holder", time.Minute)
		h.closeAll()
		h.wipe("n1")
		if got := acquire(t, h.startAll().leader(), "job", "new holder", time.Minute); got.Token <= old.Token {
			t.Errorf("got the token %d, want more than %d", got.Token, old.Token)
		}
		if _, err := h.client().ReleaseToken(t.Context(), "job", old.Token); !errors.Is(err, sema.ErrNotHeld) {
			t.Errorf("release with the old token: got %v, want ErrNotHeld", err)
		}
	})
}

// Tokens repeat if the clock is wrong, or with an older release.
func TestRecreatedClusterDoesNotShareLockWithOldHolder(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 1, withSmallTokens)
		old, err := h.client().Lock(t.Context(), "job", client.LockOptions{TTL: 15 * time.Second})
		if err != nil {
			t.Fatal(err)
		}
		h.closeAll()
		h.wipe("n1")
		node := h.startAll().leader()
		if got := acquire(t, node, "job", "new holder", time.Minute); got.Token != old.Token() {
			t.Fatalf("got the token %d, want %d again", got.Token, old.Token())
		}
		time.Sleep(8 * time.Second) // virtual: the old holder renews
		if err := old.Unlock(t.Context()); !errors.Is(err, sema.ErrLost) || !errors.Is(err, lease.ErrOtherGrant) {
			t.Errorf("old holder: got %v, want a loss because of another grant", err)
		}
		if _, err := node.Touch(t.Context(), "job"); err != nil {
			t.Errorf("new holder: %v", err)
		}
	})
}
