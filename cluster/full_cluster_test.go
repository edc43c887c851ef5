package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/client/session"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
)

// memoryLimits holds each node's memory limit, which tests can change.
type memoryLimits map[string]*atomic.Uint64

// startWithMemory starts a cluster in which each node has the given memory limit.
func startWithMemory(t *testing.T, nodes int, bytes uint64) (*harness, memoryLimits) {
	m := memoryLimits{}
	h := startHarness(t, nodes, func(cfg *cluster.Config) {
		m[cfg.ID] = new(atomic.Uint64)
		m[cfg.ID].Store(bytes)
		cfg.Host.Memory = m[cfg.ID].Load
	})
	return h, m
}

// newSession returns a service with a new client ID.
func newSession(n *cluster.Node) sema.Service { return session.New(n.Backend(), session.NewClientID()) }

// fillCluster acquires locks until the cluster is full, and returns their number. It uses many client
// IDs, because one client gets only half of the capacity.
func fillCluster(t *testing.T, leader *cluster.Node, prefix string) int {
	t.Helper()
	ctx := testContext(t)
	svc := newSession(leader)
	for i := 0; ; i++ {
		if i%20 == 19 {
			svc = newSession(leader)
		}
		info, err := svc.Acquire(ctx, fmt.Sprintf("%s%d", prefix, i), "filler", time.Hour)
		if errors.Is(err, sema.ErrFull) {
			return i
		}
		if err != nil || info.Status != sema.Acquired {
			t.Fatalf("acquire %d: %v, %v", i, info.Status, err)
		}
	}
}

// A full cluster reclaims expired locks without waiting for OverdueRetention.
func TestFullClusterReclaimsExpiredLocks(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		h, _ := startWithMemory(t, 1, 200_000)
		svc := newSession(h.leader())
		for i := range 800 { // twice the capacity
			testutil.Eventually(t, fmt.Sprint("the cluster admits lock ", i), func() error {
				_, err := svc.Acquire(t.Context(), fmt.Sprint("crashed/", i), "job", sema.MinTimeout)
				return err
			})
		}
	})
}

// A full cluster rejects new locks and waiters but serves all other requests. It grants locks again
// once some are released.
func TestFullClusterRejectsOnlyNewLocks(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		h, _ := startWithMemory(t, 3, 500_000)
		ctx := context.Background()
		leader := h.leader()
		follower := h.follower()
		cl := follower.Client()
		kept := acquire(t, cl, "kept", "owner", time.Hour)
		n := fillCluster(t, leader, "job/")
		if n < 100 || n > 1000 {
			t.Errorf("%d locks fit in 200 kB, want 100 to 1,000", n)
		}

		backend := leader.Backend()
		_, err := backend.Acquire(ctx, wire.AcquireRequest{Name: "new", Owner: "o", Timeout: time.Hour})
		if full, ok := errors.AsType[*sema.FullError](err); !ok || full.Most != 200_000 || full.Used < 190_000 || full.Used > 200_000 || full.Advice == "" {
			t.Errorf("acquire of a new lock: got %#v, %v, want a FullError near 200 kB", full, err)
		}
		within, cancel := context.WithTimeout(ctx, 10*time.Second)
		defer cancel()
		if _, err := cl.AcquireWait(within, "kept", "waiter", time.Hour, nil); !errors.Is(err, sema.ErrFull) {
			t.Errorf("wait: got %v, want ErrFull", err)
		}
		if info, err := cl.Acquire(ctx, "kept", "another", time.Hour); err != nil || info.Status != sema.OwnedBySomeoneElse {
			t.Errorf("acquire of a held lock: got %v, %v, want OwnedBySomeoneElse", info.Status, err)
		}
		if _, err := cl.Touch(ctx, "kept"); err != nil {
			t.Errorf("renew: %v", err)
		}
		unknownClient := wire.TouchRequest{Name: "kept", Token: kept.Token, Attempt: sema.Attempt{Client: session.NewClientID()}}
		if _, err := backend.Touch(ctx, unknownClient); err != nil {
			t.Errorf("renewal by an unknown client: %v", err)
		}
		if info, err := cl.Get(ctx, "kept"); err != nil || info.Owner != "owner" {
			t.Errorf("get: %+v, %v", info, err)
		}
		if infos, err := backend.List(ctx, sema.ListRequest{Prefix: "job/", Limit: 5}); err != nil || len(infos.Infos) != 5 {
			t.Errorf("list: %+v, %v", infos, err)
		}
		for i := range 10 {
			name := fmt.Sprintf("job/%d", i)
			info, err := cl.Get(ctx, name)
			if err == nil && i%2 == 0 {
				_, err = backend.Release(ctx, wire.ReleaseRequest{Name: name, Token: info.Token, Attempt: sema.Attempt{Client: session.NewClientID()}})
			} else if err == nil {
				_, err = backend.ForceRelease(ctx, wire.ForceReleaseRequest{Name: name, Token: info.Token})
			}
			if err != nil {
				t.Errorf("release of %s: %v", name, err)
			}
		}
		acquire(t, cl, "new", "owner", time.Hour)
	})
}

// Rejecting a retry with ErrFull decides its attempt. A duplicate must not be granted, even after
// capacity becomes available.
func TestErrFullDecidesRetriedAttempt(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	forWaitMethods(t, func(t *testing.T, wait waitMethod) {
		h, memory := startWithMemory(t, 1, 500_000)
		ctx := context.Background()
		node := h.leader()
		backend := node.Backend()
		send := func(name string, a sema.Attempt, queued, retry bool) (sema.Info, error) {
			ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
			defer cancel()
			req := wire.AcquireRequest{Name: name, Owner: "o", Timeout: time.Hour, Attempt: a, Retry: retry}
			if queued {
				return wait(node)(ctx, req, nil)
			}
			return backend.Acquire(ctx, req)
		}
		client := session.NewClientID()
		attempt := func(seq uint64) sema.Attempt { return sema.Attempt{Client: client, Seq: seq, LowestOpen: 1} }
		granted, err := send("granted", attempt(1), false, false)
		if err != nil {
			t.Fatal(err)
		}
		fillCluster(t, node, "job/")

		if again, err := send("granted", attempt(1), false, true); err != nil || again.Status != sema.Acquired || again.Token != granted.Token {
			t.Errorf("retry of a granted attempt: got %+v, %v, want the same grant", again, err)
		}
		for seq, queued := range map[uint64]bool{2: false, 3: true} {
			name := fmt.Sprintf("lost%d", seq)
			if info, err := send(name, attempt(seq), queued, true); !errors.Is(err, sema.ErrFull) {
				t.Errorf("retry of an unknown attempt: got %+v, %v, want ErrFull", info, err)
			}
		}
		if info, err := send("granted", attempt(4), true, true); !errors.Is(err, sema.ErrFull) {
			t.Errorf("retry of a wait for a held lock: got %+v, %v, want ErrFull", info, err)
		}
		memory["n1"].Store(50_000_000)
		testutil.Eventually(t, "the cluster has capacity", func() error {
			_, err := node.Acquire(ctx, "room", "o", time.Hour)
			return err
		})
		for seq, queued := range map[uint64]bool{2: false, 3: true} { // late duplicates
			name := fmt.Sprintf("lost%d", seq)
			if info, err := send(name, attempt(seq), queued, false); err == nil && info.Status == sema.Acquired {
				t.Errorf("a late duplicate was granted: %+v", info)
			}
			if info, err := node.Get(ctx, name); !errors.Is(err, sema.ErrNotFound) {
				t.Errorf("%s: got %+v, %v, want ErrNotFound", name, info, err)
			}
		}
		if info, err := send("granted", attempt(4), true, false); !errors.Is(err, sema.ErrAttemptFinished) {
			t.Errorf("late duplicate of a wait: got %+v, %v, want ErrAttemptFinished", info, err)
		}
	})
}

// Duplicates of an attempt arrive concurrently while the cluster alternates between full and not full.
// If any of them returns a grant, the lock must be held with that token.
func TestDuplicatesAgreeWhileCapacityChanges(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		h, memory := startWithMemory(t, 1, 500_000)
		ctx := context.Background()
		node := h.leader()
		backend := node.Backend()
		fillCluster(t, node, "job/")
		client := session.NewClientID()
		granted := 0
		rejected := 0
		for seq := uint64(1); seq <= 300; seq++ {
			name := fmt.Sprintf("copied%d", seq)
			tokens := make([]uint64, 6)
			var duplicates sync.WaitGroup
			for i := range tokens {
				duplicates.Go(func() {
					if i == 3 {
						memory["n1"].Store(50_000_000 - 49_500_000*(seq%2)) // alternates between 50 MB and 0.5 MB
						node.UpdateRoom()
					}
					info, err := backend.Acquire(ctx, wire.AcquireRequest{Name: name, Owner: "o", Timeout: time.Hour, Retry: i > 0,
						Attempt: sema.Attempt{Client: client, Seq: seq, LowestOpen: seq}})
					switch {
					case err == nil && info.Status == sema.Acquired:
						tokens[i] = info.Token
					case err != nil && !errors.Is(err, sema.ErrFull) && !errors.Is(err, sema.ErrAttemptFinished):
						t.Errorf("duplicate %d of %s: %v", i, name, err)
					}
				})
			}
			duplicates.Wait()
			holder, err := node.Get(ctx, name)
			returned := uint64(0)
			for _, token := range tokens {
				returned = max(returned, token)
			}
			if returned != 0 && (err != nil || holder.Token != returned) {
				t.Fatalf("token %d was granted for %s, but the holder has %d, %v", returned, name, holder.Token, err)
			}
			if returned != 0 {
				granted++
			} else {
				rejected++
			}
		}
		t.Logf("%d attempts were granted, %d rejected", granted, rejected)
	})
}

// The member with the least memory determines the capacity. A new leader enforces it immediately, even
// if that member is down.
func TestSmallestMemberLimitsCapacity(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		h, memory := startWithMemory(t, 5, 50_000_000)
		leader := h.leader()
		var small string
		for id, node := range h.nodes {
			if node != leader {
				small = id
			}
		}
		memory[small].Store(100_000)
		for _, node := range h.nodes {
			testutil.Eventually(t, node.ID()+" has the smallest capacity", func() error {
				st, err := node.Backend().Status(context.Background(), wire.StatusRequest{NodeOnly: true})
				if err != nil {
					return err
				}
				if r := st.Nodes[0].Room; r.Least != 40_000 || r.LeastOf != small {
					return fmt.Errorf("got %+v", r)
				}
				return nil
			})
		}
		fillCluster(t, leader, "job/")
		_, err := newSession(leader).Acquire(context.Background(), "new", "o", time.Hour)
		if err == nil || !strings.Contains(err.Error(), small) {
			t.Errorf("the error does not name %s: %v", small, err)
		}
		h.kill(small)
		h.kill(leader.ID())
		next := h.leader()
		if _, err := next.Acquire(context.Background(), "new", "o", time.Hour); !errors.Is(err, sema.ErrFull) {
			t.Errorf("acquire at the next leader: got %v, want ErrFull", err)
		}
	})
}

// A client that uses half of the capacity gets no more locks until it releases some. Other clients are
// unaffected.
func TestOneClientGetsHalfTheCapacity(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		h, _ := startWithMemory(t, 1, 1_250_000) // the capacity is 40% of this: 500,000 bytes
		ctx := testContext(t)
		node := h.leader()
		greedy := newSession(node)
		other := newSession(node)
		var err error
		n := 0
		for !errors.Is(err, sema.ErrFull) { // slowly, because usage per client is measured once per second
			time.Sleep(2 * time.Millisecond)
			if n++; ctx.Err() != nil {
				t.Fatalf("acquire %d: %v", n, err)
			}
			_, err = greedy.Acquire(ctx, fmt.Sprintf("job/%d", n), "greedy", time.Hour)
		}
		if full, ok := errors.AsType[*sema.FullError](err); !ok || full.Most != 250_000 || full.Used < full.Most || !strings.Contains(full.Advice, "--prefix job/") {
			t.Fatalf("after %d locks: got %#v, %v, want a FullError for the client's share", n, full, err)
		}
		acquire(t, other, "other", "other", time.Hour)
		for i := range n / 2 {
			if err := greedy.Release(ctx, fmt.Sprintf("job/%d", i+1)); err != nil {
				t.Fatal(err)
			}
		}
		testutil.Eventually(t, "the client can acquire again", func() error {
			_, err := greedy.Acquire(ctx, "again", "greedy", time.Hour)
			return err
		})
	})
}
