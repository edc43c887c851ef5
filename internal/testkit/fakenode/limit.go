package fakenode

import (
	"context"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/wire"
)

// SetLimit implements [wire.Backend].
func (n *Node) SetLimit(ctx context.Context, req wire.LimitRequest) (change sema.LimitChange, err error) {
	args := &fsm.LimitArgs{Clear: req.Clear}
	if req.Permits != nil {
		args.Permits = *req.Permits
	}
	err = n.serve(ctx, req, func() error {
		r := n.command(fsm.Command{Kind: fsm.SetLimit, Name: req.Name, Owner: req.Owner, Attempt: req.Attempt, Limit: args})
		if r.Err == nil {
			change = *r.Limit
		}
		return r.Err
	})
	return change, err
}

// Limits implements [wire.Backend]. It ignores req.Within.
func (n *Node) Limits(ctx context.Context, req wire.LimitsRequest) (limits []sema.Limit, err error) {
	err = n.serve(ctx, req, func() error {
		limits = n.state().Limits(req.Prefix)
		return nil
	})
	return limits, err
}
