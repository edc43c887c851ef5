package leader

import (
	"context"
	"slices"

	"github.com/semanode/sema/cluster/internal/capacity"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/failpoint"
	"github.com/semanode/sema/internal/wire"
)

// SwapCommand returns the command for a request, or an error if the request is invalid.
func SwapCommand(req *wire.SwapRequest) (fsm.Command, error) {
	args := &fsm.SwapArgs{Steps: make([]fsm.SwapStep, len(req.Steps))}
	for i, p := range req.Steps {
		args.Steps[i] = fsm.SwapStep{Name: p.Name, Token: p.Token, Deadline: fsm.Time(p.Deadline), Action: fsm.SwapAction(p.Action),
			Owner: p.Owner, TTL: p.TTL}
	}
	return fsm.Command{Kind: fsm.Swap, Swap: args, Attempt: req.Attempt, Account: (*fsm.Account)(req.Account)}, args.Validate()
}

// Swap serves a command from [SwapCommand], and waits for its response or until ctx is done. retry is true if the
// attempt may have been sent before. The rules for duplicates and capacity are those of [Leader.admitAcquire].
func (l *Leader) Swap(ctx context.Context, c fsm.Command, retry bool) (wire.SwapResult, error) {
	if err := l.checkLevel(&c); err != nil {
		return wire.SwapResult{}, err
	}
	if !retry {
		if keys, rejected := l.rejectSwapFromMemory(ctx, &c); rejected {
			return swapResponse(false, keys), nil
		}
	}
	full, err := l.checkSwapCapacity(ctx, &c, retry)
	if err != nil {
		return wire.SwapResult{}, err
	}
	r, err := l.Submit(ctx, c)
	switch {
	case err != nil:
		return wire.SwapResult{}, err
	case r.Swap.Full:
		return wire.SwapResult{}, l.env.Capacity.Reject(full)
	}
	return swapResponse(r.Swap.Applied, r.Swap.Keys), nil
}

// rejectSwapFromMemory returns the state of the names if a swap only tries to lock free names and one of them is
// busy. Any other swap goes through the log, because its caller may be checking that it still holds a lock.
func (l *Leader) rejectSwapFromMemory(ctx context.Context, c *fsm.Command) (keys []fsm.KeyState, rejected bool) {
	creates := false
	for i := range c.Swap.Steps {
		p := &c.Swap.Steps[i]
		if p.Token != 0 || p.Deadline != 0 {
			return nil, false
		}
		creates = creates || p.Creates()
	}
	if !creates || failpoint.On(failpoint.SwapUnchecked) {
		return nil, false
	}
	for verified := false; ; verified = true {
		keys, reclaims := l.env.Machine.LookSwap(c, l.clock.now())
		switch {
		case reclaims, !slices.ContainsFunc(keys, func(k fsm.KeyState) bool { return k.Token != 0 }):
			return nil, false
		case l.pendingAttempts.mayContain(c.Attempt) || l.env.Machine.KnowsAttempt("", c.Attempt): // in this order
			return nil, false
		case verified || l.lease.isFresh():
			return keys, true
		case !l.lease.verify(ctx, l.raft):
			return nil, false
		}
	}
}

// checkSwapCapacity returns an error if there is no capacity for a swap. If another copy of the attempt may exist,
// it instead marks the command so that the log records the rejection, and returns the shortage. A swap that locks no
// free name needs only its client's record.
func (l *Leader) checkSwapCapacity(ctx context.Context, c *fsm.Command, retry bool) (*capacity.Shortage, error) {
	if capacity.AcquireBytes(c) == 0 {
		return nil, l.checkClientRecord(c)
	}
	l.reclaimForQuota(ctx, c.Account)
	pending := l.pendingAttempts.mayContain(c.Attempt)
	switch full := l.env.Capacity.Check(c, l.StateBytes()); {
	case full == nil:
		return nil, nil
	case pending || retry:
		c.Swap.Full = true
		return full, l.checkClientRecord(c)
	default:
		return nil, l.env.Capacity.Reject(full)
	}
}

func swapResponse(applied bool, keys []fsm.KeyState) wire.SwapResult {
	r := wire.SwapResult{Applied: applied, Keys: make([]wire.KeyState, len(keys))}
	for i, k := range keys {
		r.Keys[i] = wire.KeyState{Token: k.Token, Owner: k.Owner, Deadline: int64(k.Deadline), Left: k.Left, Native: k.Native}
	}
	return r
}

// allowReclaims decides whether the swaps of an entry reclaim expired locks. A swap judges expiry by the entry's
// timestamp, so this must be called after the entry is stamped. Otherwise a pause in between would go unnoticed.
func (l *Leader) allowReclaims(e *entry) {
	if len(e.expiries) == 0 {
		return
	}
	mayExpire := l.clock.mayExpire()
	for _, p := range e.expiries {
		if c := p.last(); c.Kind == fsm.Swap {
			c.Swap.Reclaim = mayExpire
		}
	}
}

// trackSwap schedules the expiry of the locks that a swap created or changed.
func (l *Leader) trackSwap(c *fsm.Command, r *fsm.SwapResult) {
	if !r.Applied || r.Repeated {
		return
	}
	for i, k := range r.Keys {
		if p := &c.Swap.Steps[i]; p.Action.SetsTTL() && k.Token != 0 {
			l.finalDeadlines.addOrAdvance(fsm.Deadline{Name: p.Name, Token: k.Token, At: k.Deadline})
		}
	}
}
