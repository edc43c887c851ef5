package fakenode

import (
	"context"

	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/wire"
)

// Swap implements [wire.Backend]. It reclaims expired locks only if ReclaimExpired is set.
func (n *Node) Swap(ctx context.Context, req wire.SwapRequest) (result wire.SwapResult, err error) {
	if err := req.Validate(); err != nil {
		return result, err
	}
	err = n.serve(ctx, req, func() error {
		args := &fsm.SwapArgs{Reclaim: n.ReclaimExpired}
		for _, s := range req.Steps {
			args.Steps = append(args.Steps, fsm.SwapStep{Name: s.Name, Token: s.Token, Deadline: fsm.Time(s.Deadline),
				Action: fsm.SwapAction(s.Action), Owner: s.Owner, TTL: s.TTL})
		}
		r := n.command(fsm.Command{Kind: fsm.Swap, Swap: args, Attempt: req.Attempt, Account: (*fsm.Account)(req.Account)})
		if r.Err != nil {
			return r.Err
		}
		result = wire.SwapResult{Applied: r.Swap.Applied}
		for _, k := range r.Swap.Keys {
			result.Keys = append(result.Keys,
				wire.KeyState{Token: k.Token, Owner: k.Owner, Deadline: int64(k.Deadline), Left: k.Left, Native: k.Native})
		}
		return nil
	})
	return result, err
}
