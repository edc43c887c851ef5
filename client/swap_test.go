package client_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/wire"
)

func swap(ctx context.Context, c *client.Client, steps ...wire.SwapStep) (wire.SwapResult, error) {
	return c.Backend().Swap(ctx, wire.SwapRequest{Steps: steps})
}

var grantForever = wire.SwapStep{Name: "a", Action: wire.SwapGrant, Owner: "me", TTL: wire.NoTTL}

func TestSwapTakesEffectOnceAfterLostResponse(t *testing.T) {
	test := func(t *testing.T, node *fakenode.Node, c *client.Client) {
		node.Intercept(func(_ context.Context, _ any, apply func() error) error {
			node.Intercept(nil)
			return errors.Join(apply(), fakenode.ErrLost)
		})
		got, err := swap(t.Context(), c, grantForever)
		if err != nil || !got.Applied || got.Keys[0].Token != node.Holder("a").Token || got.Keys[0].Left != wire.NoTTL {
			t.Fatalf("got %+v, %v", got, err)
		}
		if got, err := swap(t.Context(), c, grantForever); err != nil || got.Applied {
			t.Fatalf("a second request: got %+v, %v", got, err)
		}
		sent := node.Requests()
		first := sent[0].(wire.SwapRequest)
		retry := sent[1].(wire.SwapRequest)
		next := sent[2].(wire.SwapRequest)
		if first.Retry || !retry.Retry || retry.Attempt != first.Attempt || next.Attempt.LowestOpen <= first.Attempt.Seq {
			t.Errorf("sent %+v", sent)
		}
	}
	withLocalClient(t, test)
	runVirtual(t, func(t *testing.T) { // through a follower
		leader := serve(t, nil)
		follower := serve(t, newPeers(t))
		follower.follow(leader.addr, "")
		test(t, &leader.Node, dial(t, follower.addr))
	})
}

func TestCanceledSwapIsNotSent(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		addr := refusingAddr(t)
		c := dial(t, addr)
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Second, cancel)
		if _, err := swap(ctx, c, grantForever); !errors.Is(err, context.Canceled) || errors.Is(err, sema.ErrOutcomeUnknown) {
			t.Errorf("got %v, want a definite cancellation", err)
		}
		node := serveAt(t, addr, nil)
		mustAcquire(t, c, "b")
		if _, err := swap(ctx, c, grantForever); !errors.Is(err, context.Canceled) {
			t.Errorf("with a connection: got %v", err)
		}
		if synctest.Wait(); len(node.Requests()) != 1 {
			t.Errorf("the node received %+v", node.Requests())
		}
	})
}

func TestAwaitFreeWaitsForLockWithoutTTL(t *testing.T) {
	withLocalClient(t, func(t *testing.T, node *fakenode.Node, c *client.Client) {
		node.ReclaimExpired = true
		got, err := swap(t.Context(), c, grantForever)
		if err != nil {
			t.Fatal(err)
		}
		if err := c.AwaitFree(withTimeout(t, 10*time.Minute), "a"); !errors.Is(err, context.DeadlineExceeded) || len(node.Requests()) > 30 {
			t.Errorf("got %v after %d requests", err, len(node.Requests()))
		}
		time.AfterFunc(time.Second, func() {
			_, _ = swap(t.Context(), c, wire.SwapStep{Name: "a", Token: got.Keys[0].Token, Action: wire.SwapEnd})
		})
		if err := c.AwaitFree(withTimeout(t, 2*time.Second), "a"); err != nil {
			t.Errorf("after the release: %v", err)
		}
	})
}

// A caller without the read permission sees only ReservedToken for a native lock.
func TestSwapChecksNativeLockByHiddenToken(t *testing.T) {
	withLocalClient(t, func(t *testing.T, _ *fakenode.Node, c *client.Client) {
		mustAcquire(t, c, "native")
		hidden := func(name string, action wire.SwapAction) wire.SwapStep {
			return wire.SwapStep{Name: name, Token: wire.ReservedToken, Action: action}
		}
		if got, err := swap(t.Context(), c, hidden("native", wire.SwapCheck), grantForever); err != nil || !got.Applied {
			t.Errorf("got %+v, %v", got, err)
		}
		for _, step := range []wire.SwapStep{hidden("native", wire.SwapEnd), hidden("a", wire.SwapEnd), hidden("free", wire.SwapCheck)} {
			if got, err := swap(t.Context(), c, step); err != nil || got.Applied {
				t.Errorf("%+v: got %+v, %v", step, got, err)
			}
		}
	})
}
