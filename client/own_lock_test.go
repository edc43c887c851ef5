package client_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/testkit/fakenode"
)

func TestReadsReportALockAsTheClientsOwn(t *testing.T) {
	withLocalClient(t, func(t *testing.T, _ *fakenode.Node, c *client.Client) {
		want := func(get func(context.Context, string) (sema.Info, error), name string, status sema.Status, token uint64) {
			t.Helper()
			if info, err := get(t.Context(), name); err != nil || info.Status != status || info.Token != token {
				t.Errorf("%s: got %v with token %d (%v), want %v with token %d", name, info.Status, info.Token, err, status, token)
			}
		}
		foreign := mustAcquire(t, c.WithTerms(sema.Terms{Shared: true}), "a")
		first := lock(t, c, "a", client.LockOptions{Shared: true, Also: []sema.Part{{Name: "b"}}})
		second := lock(t, c, "a", client.LockOptions{Shared: true})
		want(c.Get, "a", sema.Acquired, first.Token())
		want(c.GetStale, "b", sema.Acquired, first.Token())
		want(c.Fork().Get, "b", sema.OwnedBySomeoneElse, first.Token())
		page, err := c.List(t.Context(), sema.ListRequest{Prefix: "b"})
		if err != nil || len(page.Infos) != 1 || page.Infos[0].Status != sema.Acquired {
			t.Errorf("List = %v, %v; want the client's own lock", page.Infos, err)
		}
		unlock(t, first)
		want(c.Get, "a", sema.Acquired, second.Token())
		unlock(t, second)
		want(c.Get, "a", sema.OwnedBySomeoneElse, foreign.Token)
	})
}

// The holder would not be notified, and would work concurrently with the next one.
func TestReleaseByNameDoesNotReleaseALock(t *testing.T) {
	withLocalClient(t, func(t *testing.T, node *fakenode.Node, c *client.Client) {
		l := lock(t, c, "a", client.LockOptions{})
		if err := c.Release(t.Context(), "a"); !errors.Is(err, sema.ErrNotHeld) || node.Holder("a").Token != l.Token() {
			t.Errorf("Release = %v with holder %+v, want ErrNotHeld and the same holder", err, node.Holder("a"))
		}
	})
}

func TestIsolateSharesRenewalsWithLock(t *testing.T) {
	withLocalClient(t, func(t *testing.T, node *fakenode.Node, c *client.Client) {
		log := logRenewals(node)
		lock(t, c, "a", client.LockOptions{})
		_, err := sema.Isolate(t.Context(), c, "b", "me", func(context.Context, sema.Info) (int, error) {
			time.Sleep(35 * time.Second)
			return 0, nil
		}, sema.IsolateOptions{Permits: 2})
		log.mu.Lock()
		defer log.mu.Unlock()
		if err != nil || !slices.Equal(log.sizes, []int{2, 2, 2}) {
			t.Errorf("Isolate = %v after requests for %v locks, want three requests for both", err, log.sizes)
		}
	})
}
