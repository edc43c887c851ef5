package client_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/testkit/fakenode"
)

// also returns the options for a multi-lock with further exclusive names.
func also(names ...string) (opts client.LockOptions) {
	for _, name := range names {
		opts.Also = append(opts.Also, sema.Part{Name: name})
	}
	return opts
}

func TestMultiLockHoldsAllNames(t *testing.T) {
	withLocalClient(t, func(t *testing.T, node *fakenode.Node, c *client.Client) {
		lock(t, c, "pool", client.LockOptions{Permits: 4})
		l := lock(t, c, "a", client.LockOptions{Also: []sema.Part{{Name: "pool", Permits: 4, Weight: 2}, {Name: "b"}}})
		time.Sleep(2 * time.Minute)
		const want = "[{{a 0 0 false} [0] 2} {{pool 4 2 false} [1 2] 2,1} {{b 0 0 false} [0] 2}]"
		if got := fmt.Sprint(l.Parts()); got != want {
			t.Errorf("Parts() = %s, want %s", got, want)
		}
		if p, ok := l.Part("pool"); !ok || p.Fence != "2,1" {
			t.Errorf("Part(pool) = %+v, %v", p, ok)
		}
		if h := node.Holder("b"); h.Token != l.Token() || !h.ExpiresAt.After(time.Now()) {
			t.Errorf("b is not renewed: %+v", h)
		}
		if _, err := c.Revoke(t.Context(), "b", l.Token(), 0); err != nil {
			t.Fatal(err)
		}
		<-l.Context().Done()
		unlock(t, l)
		if node.Holder("a").Token != 0 || node.Holder("b").Token != 0 {
			t.Error("Unlock did not release all names")
		}
	})
}

func TestMultiLockWithRepeatedNameIsNotSent(t *testing.T) {
	withLocalClient(t, func(t *testing.T, node *fakenode.Node, c *client.Client) {
		if _, err := c.Lock(t.Context(), "a", also("b", "a")); !errors.Is(err, sema.ErrInvalid) || len(node.Requests()) > 0 {
			t.Errorf("got %v after %d requests", err, len(node.Requests()))
		}
	})
}

func TestHeldErrorDescribesBlockingName(t *testing.T) {
	withLocalClient(t, func(t *testing.T, node *fakenode.Node, c *client.Client) {
		b := lock(t, c, "b", client.LockOptions{})
		lock(t, c, "c", client.LockOptions{Owner: "last"})
		opts := also("b", "c")
		held := new(sema.HeldError)
		if _, err := c.TryLock(t.Context(), "a", opts); !errors.As(err, &held) || held.Info.Name != "b" {
			t.Errorf("TryLock: got %v, want a HeldError for b", err)
		}
		opts.Wait = time.Minute
		time.AfterFunc(time.Second, func() { unlock(t, b) })
		if _, err := c.Lock(t.Context(), "a", opts); !errors.As(err, &held) || held.Info.Name != "c" || held.Info.Owner != "last" {
			t.Errorf("Lock: got %v, want a HeldError for c", err)
		}
		if _, err := c.Get(t.Context(), "a"); !errors.Is(err, sema.ErrNotFound) {
			t.Errorf("the reservation remains: %v", err)
		}
	})
}

func TestReservedNameIsNeitherFreeNorOwn(t *testing.T) {
	withLocalClient(t, func(t *testing.T, node *fakenode.Node, c *client.Client) {
		node.ReclaimExpired = true
		lock(t, c, "b", client.LockOptions{})
		began := time.Now()
		go func() {
			if _, err := c.Lock(withTimeout(t, time.Minute), "a", also("b")); !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("Lock: %v", err)
			}
		}()
		synctest.Wait()
		if info, err := c.Get(t.Context(), "a"); err != nil || info.Status != sema.OwnedBySomeoneElse || info.WaitingFor() != "b" {
			t.Errorf("Get = %+v, %v", info, err)
		}
		var view client.View
		for change, err := range c.Watch(t.Context(), "") {
			if err != nil || view.Apply(change) {
				break
			}
		}
		if s := view.Get("a"); s.Reserved != 1 || s.Holding != 0 || len(s.Reservations) != 1 {
			t.Errorf("the view has %+v", s)
		}
		if err := c.AwaitFree(t.Context(), "a"); err != nil || time.Since(began) != time.Minute {
			t.Errorf("AwaitFree returned %v after %v, want nil after 1m", err, time.Since(began))
		}
		if n := len(node.Requests()); n > 100 {
			t.Errorf("%d requests in one minute", n)
		}
		synctest.Wait()
	})
}

func TestListWithin(t *testing.T) {
	withLocalClient(t, func(t *testing.T, _ *fakenode.Node, c *client.Client) {
		for _, name := range []string{"a/1", "b/1", "c/1"} {
			mustAcquire(t, c, name)
		}
		page, err := c.List(t.Context(), sema.ListRequest{Within: []string{"a/", "c/"}})
		if err != nil || len(page.Infos) != 2 || page.Infos[0].Name != "a/1" || page.Infos[1].Name != "c/1" {
			t.Errorf("List = %+v, %v", page.Infos, err)
		}
	})
}
