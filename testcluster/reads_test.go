package testcluster

import (
	"errors"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/testutil"
)

// acquireWith acquires a lock that is never renewed, and returns the service that holds it.
func acquireWith(t *testing.T, c *Client, name string, ttl time.Duration, terms sema.Terms) sema.Service {
	t.Helper()
	holder := c.WithTerms(terms)
	if info, err := holder.Acquire(t.Context(), name, "owner", ttl); err != nil || info.Status != sema.Acquired {
		t.Fatalf("acquire %q: %v, %v", name, info.Status, err)
	}
	return holder
}

func TestReadsReportExpiryAndPermitUsage(t *testing.T) {
	t.Parallel()
	Run(t, Options{}, func(t *testing.T, c *Cluster) {
		cl := c.ClientOf(c.Follower().ID())
		short := acquireWith(t, cl, "pool", 2*time.Second, sema.Terms{Permits: 4, Weight: 2})
		acquireWith(t, cl, "pool", time.Hour, sema.Terms{Permits: 5})
		check := func(stale, wantExpired bool) error {
			info, err1 := cl.Line(t.Context(), sema.GetRequest{Name: "pool", Stale: stale})
			got, err2 := cl.Line(t.Context(), sema.GetRequest{Name: "pool", Stale: stale, Holders: 10})
			page, err3 := cl.List(t.Context(), sema.ListRequest{Stale: stale, Holders: 10})
			if err := errors.Join(err1, err2, err3); err != nil {
				return err
			}
			if len(got.Holders) != 2 || len(page.Holders["pool"]) != 2 {
				return errors.New("a holder is missing")
			}
			for _, h := range append(append([]sema.Info{info.Info, got.Info, page.Infos[0]}, got.Holders...), page.Holders["pool"]...) {
				if inUse, limit := h.PermitUsage(); inUse != 3 || limit != 4 {
					t.Fatalf("%d of %d permits in use, want 3 of 4", inUse, limit)
				}
				if h.Expired != (wantExpired && h.Timeout != time.Hour) {
					return errors.New("wrong expiry for the holder with TTL " + h.Timeout.String())
				}
			}
			if left := *got.ExpiresIn; left > time.Hour || left < time.Hour-time.Minute {
				t.Fatalf("the last holder expires in %v, want almost an hour", left)
			}
			return nil
		}
		expect := func(expired bool) {
			t.Helper()
			if err := check(false, expired); err != nil {
				t.Fatal(err)
			}
			c.Eventually("stale reads agree", func() error { return check(true, expired) })
		}
		expect(false)
		time.Sleep(3 * time.Second)
		expect(true)
		if _, err := short.Touch(t.Context(), "pool"); err != nil {
			t.Fatalf("late renewal after reads: %v", err)
		}
		expect(false)
	})
}

func TestAwaitFreeLeavesExpiredLockToAcquire(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	Run(t, Options{}, func(t *testing.T, c *Cluster) {
		cl := c.ClientOf(c.Follower().ID())
		acquireWith(t, cl, "job", time.Second, sema.Terms{AtLeast: 5 * time.Second})
		if err := cl.AwaitFree(t.Context(), "job"); err != nil {
			t.Fatal(err)
		}
		if info, err := cl.Acquire(t.Context(), "job", "next", time.Minute); err != nil || info.Status != sema.ForcedReleased {
			t.Errorf("acquire after AwaitFree: %v, %v; want %v", info.Status, err, sema.ForcedReleased)
		}
	})
}
