package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
)

// startWithQuota starts a cluster in which the identity worker may lock every name, within the given limits.
func startWithQuota(t *testing.T, nodes int, limits string) *harness {
	file := writeAccessFile(t, limits+`
identities:
  - {name: worker, tokens: ["`+worker.Hash().String()+`"]}
rules:
  - {who: [worker], names: [""], rights: [read, acquire]}
`)
	h := startHarness(t, nodes, func(c *cluster.Config) { c.AccessFile = file })
	h.awaitCurrentLevel()
	return h
}

// The expired lock leaves the usage below the quota, but not by enough for three names.
func TestQuotaReclaimsForEveryNameOfARequest(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	requests := map[string]func(ctx context.Context, h *harness, names []string) error{
		"wait": func(ctx context.Context, h *harness, names []string) error {
			_, err := h.clientAs(worker).Lock(ctx, names[0], client.LockOptions{Also: parts(names[1:]...)})
			return err
		},
		"try": func(ctx context.Context, h *harness, names []string) error {
			_, err := h.clientAs(worker).TryLock(ctx, names[0], client.LockOptions{Also: parts(names[1:]...)})
			return err
		},
	}
	for _, limits := range []string{"limits: {holds: 4}", "limits: {tickets: 2}", "cluster: {holds: 4}", "cluster: {names: 4}"} {
		for _, names := range [][]string{{"a", "b", "c"}, {"x", "y", "c"}, {"x", "y", "z"}} {
			for kind, request := range requests {
				runSimulated(t, fmt.Sprint(limits, names, kind), func(t *testing.T) {
					h := startWithQuota(t, 1, limits)
					mustHold(t, h.clientAs(worker).WithTerms(also("b", "c")), "a", time.Second)
					time.Sleep(2 * time.Second)
					if err := request(testContext(t), h, names); err != nil {
						t.Error(err)
					}
				})
			}
		}
	}
}

func TestQuotaReclaimsForEveryNameOfASwap(t *testing.T) {
	simulate(t, func(t *testing.T) {
		n := startHarness(t, 1, nil).leader()
		var swap wire.SwapRequest
		for _, name := range []string{"x", "y", "z"} {
			swap.Steps = append(swap.Steps, swapGrant(name, time.Hour).Steps...)
		}
		mustHold(t, n, "a", time.Second)
		mustHold(t, n, "b", time.Second)
		time.Sleep(2 * time.Second)
		swap.Account = &wire.Account{Identity: "gateway", AllHolds: 4}
		wantSwap(t, n, true, asAttempt(swap))
	})
}

func TestNameQuotaCountsWaitingMultiLocks(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		h := startWithQuota(t, 3, "cluster: {names: 5}")
		c := h.clientAs(worker)
		ctx := testContext(t)
		mustHold(t, c, "gate", time.Hour)
		leaving := beginWait(t, c.WithTerms(also("a", "b")), "gate", time.Hour)
		for range 10 { // a name counts once
			beginWait(t, c.WithTerms(also("c", "d")), "gate", time.Hour)
		}
		wantRejected := func(when string) {
			t.Helper()
			_, err := c.WithTerms(also("e")).(sema.Waiter).AcquireWait(ctx, "gate", "me", time.Hour, func(sema.Place) {
				t.Errorf("%s: a multi-lock with a sixth name was queued", when)
			})
			if limit, ok := errors.AsType[*sema.LimitError](err); !ok || limit.Most != 5 {
				t.Errorf("%s: multi-lock with a sixth name: got %v, want the limit of 5", when, err)
			}
			if _, err := c.Acquire(ctx, "e", "me", time.Hour); !errors.Is(err, sema.ErrLimit) {
				t.Errorf("%s: acquire of a sixth name: got %v, want ErrLimit", when, err)
			}
			swap := asAttempt(swapGrant("e", time.Hour))
			swap.Account = &wire.Account{Identity: "gateway", AllNames: 5}
			if _, err := trySwap(t, h.leader(), swap); !errors.Is(err, sema.ErrLimit) {
				t.Errorf("%s: swap of a sixth name: got %v, want ErrLimit", when, err)
			}
			wantFree(t, h.leader(), "e")
		}
		wantRejected("under the first leader")
		if _, err := localClient(t, h.leader()).TransferLeadership(ctx, ""); err != nil {
			t.Fatal(err)
		}
		wantRejected("under the second leader")
		busy, err := h.leader().Backend().Acquire(ctx, wire.AcquireRequest{Name: "gate", Owner: "me", Timeout: time.Hour, Retry: true,
			Terms: also("e").Pointer(), Attempt: asAttempt(wire.SwapRequest{}).Attempt, Account: &wire.Account{Identity: "ci", AllNames: 5}})
		if err != nil || busy.Status != sema.OwnedBySomeoneElse {
			t.Errorf("retried try of a busy multi-lock: got %v, %v, want OwnedBySomeoneElse", busy.Status, err)
		}
		mustHold(t, c, "c", time.Hour) // it is counted already

		leaving.cancel()
		testutil.Receive(t, "the wait to end", leaving.done)
		mustHold(t, c.WithTerms(also("f")), "e", time.Hour)
	})
}

// The embedded client has no identity, and its wait is not committed yet when the other request arrives.
func TestNameQuotaCountsPendingRequestsWithoutAnIdentity(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := startWithQuota(t, 3, "cluster: {names: 2}")
		n := h.leader()
		mustHold(t, n, "gate", time.Hour)
		ctx, cancel := context.WithCancel(testContext(t))
		var wg sync.WaitGroup
		defer wg.Wait()
		defer cancel()
		embedded := localClient(t, n)
		wg.Go(func() { _, _ = embedded.Lock(ctx, "gate", client.LockOptions{Also: parts("a")}) }) // it waits until ctx is canceled
		synctest.Wait()

		_, err := n.Backend().Acquire(ctx, wire.AcquireRequest{Name: "b", Owner: "me", Timeout: time.Hour,
			Attempt: asAttempt(wire.SwapRequest{}).Attempt, Account: &wire.Account{Identity: "ci", AllNames: 2}})
		if !errors.Is(err, sema.ErrLimit) {
			t.Errorf("acquire of a third name: got %v, want ErrLimit", err)
		}
	})
}

// A duplicate must get the outcome of its attempt, although its names would now exceed the quota.
func TestNameQuotaRepeatsRecordedOutcomes(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 1, nil)
		h.awaitCurrentLevel()
		n := h.leader()
		ctx := testContext(t)
		req := wire.AcquireRequest{Name: "a", Owner: "me", Timeout: time.Hour, Retry: true,
			Attempt: asAttempt(wire.SwapRequest{}).Attempt, Account: &wire.Account{Identity: "ci", AllNames: 1}}
		grant, err := n.Backend().Acquire(ctx, req)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := n.Backend().Release(ctx, wire.ReleaseRequest{Name: "a", Token: grant.Token}); err != nil {
			t.Fatal(err)
		}
		mustHold(t, n, "b", time.Hour)
		if _, err := n.Backend().Acquire(ctx, req); !errors.Is(err, sema.ErrAttemptFinished) {
			t.Errorf("got %v, want ErrAttemptFinished", err)
		}
	})
}

// Many requests share a log entry, so the leader must also count those that are not applied yet.
func TestNameQuotaHoldsForConcurrentMultiLocks(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		const quota = 12
		h := startWithQuota(t, 3, fmt.Sprintf("cluster: {names: %d}", quota))
		c := h.clientAs(worker)
		machine := h.leader().Machine()
		ctx := testContext(t)
		var granted, rejected atomic.Int64
		var wg sync.WaitGroup
		for w := range uint64(30) {
			wg.Go(func() {
				random := rand.New(rand.NewPCG(w, 0))
				for range 15 {
					var names []string
					for _, i := range random.Perm(40)[:random.IntN(4)] {
						names = append(names, fmt.Sprint("name/", i))
					}
					l, err := c.Lock(ctx, fmt.Sprint("gate/", w%2), client.LockOptions{Shared: w%5 != 0, Also: parts(names...)})
					if errors.Is(err, sema.ErrLimit) {
						rejected.Add(1)
						continue
					} else if err != nil {
						t.Error(err)
						return
					}
					granted.Add(1)
					if counted, _ := machine.AllNames(nil); counted > quota {
						t.Errorf("%d names are locked or requested, want at most %d", counted, quota)
					}
					if err := l.Unlock(ctx); err != nil {
						t.Error(err)
					}
				}
			})
		}
		wg.Wait()
		if granted.Load() < 30 || rejected.Load() < 30 {
			t.Errorf("%d grants and %d rejections are too few to test the quota", granted.Load(), rejected.Load())
		}
		all := make([]string, quota-1) // no request has left a name behind
		for i := range all {
			all[i] = fmt.Sprint("last/", i)
		}
		mustHold(t, c.WithTerms(also(all...)), "last", time.Hour)
	})
}
