package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
)

// manyRenewals returns a request with n renewals that alternate between two locks. Every thousandth has
// an unknown token.
func manyRenewals(t *testing.T, b wire.Backend, n int) wire.TouchAllRequest {
	t.Helper()
	var ids []wire.HoldID
	for _, name := range []string{"kept/a", "kept/b"} {
		info, err := b.Acquire(t.Context(), wire.AcquireRequest{Name: name, Owner: "bob", Timeout: time.Minute})
		if err != nil || info.Status != sema.Acquired {
			t.Fatalf("%+v, %v", info, err)
		}
		ids = append(ids, wire.HoldID{Name: name, Token: info.Token})
	}
	req := wire.TouchAllRequest{Holds: make([]wire.HoldID, n)}
	for i := range req.Holds {
		if req.Holds[i] = ids[i%2]; i%1000 == 999 {
			req.Holds[i].Token += 100
		}
	}
	return req
}

// Results are in the order of the request, even if it takes several proposals.
func TestTouchAllKeepsResultOrder(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 1, nil)
		b := h.leader().Backend()
		all := manyRenewals(t, b, 5000)
		for _, n := range []int{1, 256, 257, 1024, 1025, 5000} {
			req := wire.TouchAllRequest{Holds: all.Holds[:n]}
			outcomes, err := b.TouchAll(t.Context(), req)
			if err != nil || len(outcomes) != n {
				t.Fatalf("%d renewals: got %d results, %v", n, len(outcomes), err)
			}
			for i, l := range outcomes {
				if lost := i%1000 == 999; lost != errors.Is(l.Err, sema.ErrNotHeld) || lost != (l.Err != nil) || lost != l.ExpiresAt.IsZero() {
					t.Fatalf("renewal %d of %d: wrong result %+v", i, n, l)
				}
			}
		}
	})
}

// Other clients are served during a TouchAll of the maximum size.
func TestTouchAllDoesNotBlockOtherClients(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		const others = 5
		h := startHarness(t, 1, nil)
		leader := h.leader()
		b := leader.Backend()
		req := manyRenewals(t, b, wire.MaxTouches)
		first := leader.AppliedIndex()
		done := make(chan error, 1)
		go func() {
			_, err := b.TouchAll(t.Context(), req)
			done <- err
		}()
		testutil.Until(t, "the renewals have started", func() bool { return leader.AppliedIndex() >= first+2 })
		for i := range others {
			if _, err := b.Acquire(t.Context(), wire.AcquireRequest{Name: fmt.Sprintf("other/%d", i), Owner: "eve", Timeout: time.Minute}); err != nil {
				t.Fatal(err)
			}
			select {
			case err := <-done:
				t.Fatalf("%d renewals finished (%v) before %d sequential acquires", wire.MaxTouches, err, i+1)
			default:
			}
		}
		if err := <-done; err != nil {
			t.Fatal(err)
		}
	})
}

func TestTouchAllStopsWhenCanceled(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 1, nil)
		leader := h.leader()
		b := leader.Backend()
		req := manyRenewals(t, b, wire.MaxTouches)
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		outcomes, err := b.TouchAll(ctx, req)
		if err != nil || len(outcomes) != len(req.Holds) {
			t.Fatalf("got %d results, %v", len(outcomes), err)
		}
		if last := outcomes[len(outcomes)-1].Err; !errors.Is(last, context.Canceled) {
			t.Fatalf("last renewal: got %v, want context.Canceled", last)
		}
	})
}
