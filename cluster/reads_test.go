package cluster_test

import (
	"context"
	"errors"
	"testing"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
)

// A leader that cannot reach a majority may have been replaced, so its state may be out of date.
func TestLeaderWithoutQuorumServesOnlyStaleReads(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	for name, req := range map[string]any{
		"get":           sema.GetRequest{Name: "held"},
		"get free":      sema.GetRequest{Name: "free"},
		"get queue":     sema.GetRequest{Name: "held", Line: 1, Holders: 1},
		"list":          sema.ListRequest{},
		"list prefixes": sema.ListRequest{Within: []string{"h"}},
	} {
		read := func(ctx context.Context, b wire.Backend, stale bool) (err error) {
			switch req := req.(type) {
			case sema.GetRequest:
				req.Stale = stale
				_, err = b.Get(ctx, req)
			case sema.ListRequest:
				req.Stale = stale
				_, err = b.List(ctx, req)
			}
			return err
		}
		runSimulated(t, name, func(t *testing.T) {
			h := startHarness(t, 3, nil)
			leader := h.leader()
			acquire(t, leader, "held", "owner", sema.DefaultTimeout)
			for id := range h.nodes {
				if id != leader.ID() {
					h.kill(id)
				}
			}
			if !leader.IsLeader() {
				t.Fatal("inconclusive: the leader has already stepped down")
			}
			if err := read(t.Context(), leader.Backend(), true); err != nil && !errors.Is(err, sema.ErrNotFound) {
				t.Errorf("stale read: %v", err)
			}
			if err := read(t.Context(), leader.Backend(), false); !errors.Is(err, sema.ErrNotLeader) {
				t.Errorf("got %v, want ErrNotLeader", err)
			}
		})
	}
}
