package caller

import (
	"context"
	"errors"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/client/retry"
	"github.com/semanode/sema/internal/core/lease"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
)

// Touch implements [wire.ClientAPI].
func (c *Caller) Touch(ctx context.Context, req wire.TouchRequest) (sema.Info, error) {
	if ttl := lease.TTLOf(ctx); ttl != 0 {
		return c.touchHedged(ctx, req, ttl)
	}
	call := newCall(wire.Call{Method: wire.MethodTouch, Name: req.Name, Token: req.Token, Attempt: req.Attempt})
	defer calls.Put(call)
	_, err := c.do(ctx, renewCall, call, nil)
	return call.Info, err
}

// touchHedged is Touch for a renewal on which a lease depends.
func (c *Caller) touchHedged(ctx context.Context, req wire.TouchRequest, ttl time.Duration) (info sema.Info, err error) {
	var first sync.Once
	rpc := func(ctx context.Context, sc semav1.SemaClient, opts ...grpc.CallOption) error {
		call := wire.Call{Method: wire.MethodTouch, Name: req.Name, Token: req.Token, Attempt: req.Attempt}
		call.Answer = call.Unary(ctx, sc, nil, opts...)
		if err := verify(&call); err != nil {
			return err
		}
		first.Do(func() { info = call.Info })
		return nil
	}
	err = c.hedge(ctx, semav1.Sema_Touch_FullMethodName, func() (rpcFunc, time.Duration) { return rpc, retry.SwitchTime(ttl) })
	return info, err
}

// TouchAll implements [wire.ClientAPI].
func (c *Caller) TouchAll(ctx context.Context, req wire.TouchAllRequest) ([]wire.TouchOutcome, error) {
	resp, _, err := unary(ctx, c, renewCall, wire.TouchAllToWire(req), touchAll)
	if err != nil {
		return nil, err
	}
	return wire.OutcomesFromWire(resp), nil
}

// touchAll calls TouchAll, and checks that the response has one outcome for each lock. Outcomes have neither names nor
// tokens, so only their creation times identify them further; see [lease.OtherGrant].
func touchAll(sc semav1.SemaClient, ctx context.Context, m *semav1.TouchAllRequest, opts ...grpc.CallOption) (*semav1.TouchAllResponse, error) {
	resp, err := sc.TouchAll(ctx, m, opts...)
	if err == nil && len(resp.GetOutcomes()) != len(m.GetHolds()) {
		return nil, errWrongResponse
	}
	return resp, err
}

// A RenewalTry is one try of [Caller.Renew].
type RenewalTry struct {
	Request wire.TouchAllRequest
	// SwitchTime is the time after which the next try starts, even if this one is still open.
	SwitchTime time.Duration
	// Accept receives one outcome for each lock in Request, if the try succeeds. Several tries can succeed concurrently.
	Accept func([]wire.TouchOutcome)
}

// Renew renews locks on which leases depend. Unlike TouchAll, it leaves a slow try open when it moves on to the next node.
// It calls prepare before each try, and returns nil if that returns false because nothing is left to renew. All tries
// have ended when Renew returns.
func (c *Caller) Renew(ctx context.Context, prepare func() (RenewalTry, bool)) error {
	return c.hedge(ctx, semav1.Sema_TouchAll_FullMethodName, func() (rpcFunc, time.Duration) {
		try, ok := prepare()
		if !ok {
			return nil, 0
		}
		return func(ctx context.Context, sc semav1.SemaClient, opts ...grpc.CallOption) error {
			resp, err := touchAll(sc, ctx, wire.TouchAllToWire(try.Request), opts...)
			if err != nil {
				return err
			}
			outcomes := wire.OutcomesFromWire(resp)
			if allDenied(outcomes) {
				return sema.ErrDenied // another node may accept them
			}
			try.Accept(outcomes)
			return nil
		}, try.SwitchTime
	})
}

func allDenied(outcomes []wire.TouchOutcome) bool {
	for _, outcome := range outcomes {
		if !errors.Is(outcome.Err, sema.ErrDenied) {
			return false
		}
	}
	return true
}
