package client_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/transport"
)

func TestAwaitFree(t *testing.T) {
	testutil.Slow(t)
	runVirtual(t, func(t *testing.T) {
		node := serve(t, nil)
		node.ReclaimExpired = true
		c := dial(t, node.addr)
		other := dial(t, node.addr)
		await := func() <-chan error {
			done := make(chan error, 1)
			go func() { done <- other.AwaitFree(withTimeout(t, time.Hour), "a") }()
			return done
		}
		if err := <-await(); err != nil {
			t.Errorf("AwaitFree of a free semaphore: %v", err)
		}
		mustAcquire(t, c, "ab") // a different semaphore with the same prefix
		lock, err := c.Lock(t.Context(), "a", client.LockOptions{Timeout: timeout})
		if err != nil {
			t.Fatal(err)
		}
		free := await()
		time.Sleep(4 * timeout)
		select {
		case err := <-free:
			t.Errorf("AwaitFree returned %v while the lock was held", err)
		default:
		}
		released := time.Now()
		if err := lock.Unlock(t.Context()); err != nil {
			t.Error(err)
		}
		if err := <-free; err != nil || time.Since(released) > time.Second {
			t.Errorf("%v after its release: %v", time.Since(released), err)
		}

		mustAcquire(t, c, "a") // never renewed, as if the holder had crashed
		acquired := time.Now()
		if err := <-await(); err != nil || time.Since(acquired) < timeout || time.Since(acquired) > 2*timeout {
			t.Errorf("%v after its holder died: %v", time.Since(acquired), err)
		}
		if err := other.AwaitFree(t.Context(), "\n"); !errors.Is(err, sema.ErrInvalid) {
			t.Errorf("got %v", err)
		}
	})
}

func holdWith(t *testing.T, c *client.Client, ttl time.Duration, terms sema.Terms) sema.Service {
	t.Helper()
	holder := c.WithTerms(terms)
	if info, err := holder.Acquire(t.Context(), "a", "owner", ttl); err != nil || info.Status != sema.Acquired {
		t.Fatalf("acquire: %v, %v", info.Status, err)
	}
	return holder
}

// awaitFreeCases each leave the semaphore "a" in a state in which an acquire succeeds after freeIn.
var awaitFreeCases = []struct {
	name   string
	freeIn time.Duration
	setUp  func(t *testing.T, c *client.Client)
}{
	{"dead holder", 8 * time.Second, func(t *testing.T, c *client.Client) {
		holdWith(t, c, 8*time.Second, sema.Terms{})
	}},
	{"already expired", 0, func(t *testing.T, c *client.Client) {
		holdWith(t, c, 8*time.Second, sema.Terms{})
		time.Sleep(time.Minute)
	}},
	{"released during the minimum hold time", time.Minute, func(t *testing.T, c *client.Client) {
		if err := holdWith(t, c, 2*time.Second, sema.Terms{AtLeast: time.Minute}).Release(t.Context(), "a"); err != nil {
			t.Fatal(err)
		}
	}},
	{"died during the minimum hold time", time.Minute, func(t *testing.T, c *client.Client) {
		holdWith(t, c, 2*time.Second, sema.Terms{AtLeast: time.Minute})
	}},
	{"finished holder outlasts a dead one", time.Minute, func(t *testing.T, c *client.Client) {
		holdWith(t, c, 2*time.Second, sema.Terms{Shared: true})
		if err := holdWith(t, c, 2*time.Second, sema.Terms{Shared: true, AtLeast: time.Minute}).Release(t.Context(), "a"); err != nil {
			t.Fatal(err)
		}
	}},
	{"last live holder releases", 10 * time.Second, func(t *testing.T, c *client.Client) {
		holdWith(t, c, 2*time.Second, sema.Terms{Shared: true})
		live := holdWith(t, c, time.Hour, sema.Terms{Shared: true})
		time.AfterFunc(10*time.Second, func() { _ = live.Release(t.Context(), "a") })
	}},
	{"many holders", 6 * time.Second, func(t *testing.T, c *client.Client) {
		for range testutil.Scale(10, sema.MaxPageSize) + 1 {
			holdWith(t, c, time.Second, sema.Terms{Shared: true})
		}
		holdWith(t, c, 6*time.Second, sema.Terms{Shared: true})
	}},
}

func TestAwaitFreeAgreesWithAcquire(t *testing.T) {
	testutil.Slow(t)
	for _, test := range awaitFreeCases {
		t.Run(test.name, virtual(func(t *testing.T) {
			node := serve(t, nil)
			node.ReclaimExpired = true
			c := dial(t, node.addr)
			test.setUp(t, c)
			began := time.Now()
			requests := len(node.Requests())
			if err := c.AwaitFree(withTimeout(t, 10*time.Minute), "a"); err != nil {
				t.Fatal(err)
			}
			latest := test.freeIn + 250*time.Millisecond
			if took := time.Since(began); took < test.freeIn || took > latest {
				t.Errorf("returned after %v, want %v to %v", took, test.freeIn, latest)
			}
			for _, req := range node.Requests()[requests:] {
				switch req.(type) {
				case wire.AcquireRequest, wire.ForceReleaseRequest:
					t.Errorf("sent %+v, which can reclaim the lock", req)
				}
			}
		}))
	}
}

// fixedLock is a node that reports the same state for every name.
type fixedLock struct {
	fakenode.Default
	state sema.GetResult
}

func (n fixedLock) Get(context.Context, sema.GetRequest) (sema.GetResult, error) { return n.state, nil }

// awaitFreeAt calls AwaitFree for a minute at a node that reports one holder.
func awaitFreeAt(t *testing.T, holder sema.Info, expiresIn *time.Duration) error {
	t.Helper()
	node := fixedLock{state: sema.GetResult{Info: holder, Holders: []sema.Info{holder}, ExpiresIn: expiresIn}}
	addr, kill, err := start("127.0.0.1:0", transport.ServerConfig{NodeID: "test", Backend: node})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(kill)
	return dial(t, addr).AwaitFree(withTimeout(t, time.Minute), holder.Name)
}

// A leader reports an expired lock with a waiter just before it grants the lock to that waiter.
func TestAwaitFreeYieldsToWaiters(t *testing.T) {
	testutil.Slow(t)
	runVirtual(t, func(t *testing.T) {
		holder := sema.Info{Name: "a", Token: 1, Timeout: time.Second, Waiting: 1, Expired: true}
		if err := awaitFreeAt(t, holder, new(time.Duration)); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v, want a timeout", err)
		}
	})
}

func TestAwaitFreeFailsIfNodeOmitsExpiry(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		holder := sema.Info{Name: "a", Token: 1, Timeout: time.Second, ExpiresAt: time.Now().Add(-time.Hour)}
		if err := awaitFreeAt(t, holder, nil); !errors.Is(err, sema.ErrUpgrading) {
			t.Errorf("got %v, want ErrUpgrading", err)
		}
	})
}
