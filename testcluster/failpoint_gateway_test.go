//go:build failpoint

package testcluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/semanode/sema/internal/lib/failpoint"
	"github.com/semanode/sema/internal/redis"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/testcluster/internal/redisload"
)

// TestFailpointsOfSwap breaks one rule of the gateway's command at a time, and passes if the clients' history shows it.
func TestFailpointsOfSwap(t *testing.T) {
	for name, what := range map[string]failpoint.Break{
		"a swap changes a native lock":  failpoint.SwapOverwritesNative,
		"a swap ignores its conditions": failpoint.SwapUnchecked,
		"a retry is applied again":      failpoint.SwapRepeats,
	} {
		t.Run(name, func(t *testing.T) {
			failpoint.Set(what)
			defer failpoint.Set(failpoint.Nothing)
			for run := range 10 {
				violations := runGateways(t, 0, 0, nil).violations
				t.Logf("run %d: %.300s", run+1, fmt.Sprint(violations))
				if errors.Is(violations, redisload.ErrNotLinearizable) {
					return
				}
			}
			t.Fatal("the history was linearizable in 10 runs")
		})
	}
}

// TestFailpointOfCommandOrder reverses each batch, which keeps the history linearizable.
func TestFailpointOfCommandOrder(t *testing.T) {
	violations := runGateways(t, 0, 0, func(s redis.Backend) redis.Backend { return reversingSwapper{s} }).violations
	if !errors.Is(violations, redisload.ErrOutOfOrder) || errors.Is(violations, redisload.ErrNotLinearizable) {
		t.Errorf("got %v, want only a wrong order", violations)
	}
}

type reversingSwapper struct{ redis.Backend }

func (s reversingSwapper) Swap(ctx context.Context, req wire.SwapRequest) (wire.SwapResult, error) {
	req.Steps = slices.Clone(req.Steps)
	slices.Reverse(req.Steps)
	result, err := s.Backend.Swap(ctx, req)
	slices.Reverse(result.Keys)
	return result, err
}
