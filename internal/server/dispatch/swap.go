package dispatch

import (
	"context"
	"slices"

	"github.com/semanode/sema/internal/wire"
)

// Swap implements [wire.Backend].
func (c *Caller) Swap(ctx context.Context, req wire.SwapRequest) (wire.SwapResult, error) {
	call := req.Call()
	c.Do(ctx, &call, nil)
	if call.Err != nil {
		return wire.SwapResult{}, call.Err
	}
	return *call.Swapped, nil
}

// createsLock reports whether a Swap can add a lock. Any other Swap is essential: a release or an extension may
// begin with a check, to find the token, and may replace the lock.
func createsLock(steps []wire.SwapStep) bool {
	return slices.ContainsFunc(steps, func(s wire.SwapStep) bool { return s.Action == wire.SwapGrant && s.Token == 0 })
}

// redactKeys hides the owner and token of the native locks that the caller may not read. Like redact, it keeps their
// times. Locks that a Swap created stay visible, because their holders have only the owner to recognize them by.
func (c *Caller) redactKeys(steps []wire.SwapStep, keys []wire.KeyState) {
	for i := range keys {
		if k := &keys[i]; k.Native && (i >= len(steps) || !c.mayRead(steps[i].Name)) {
			k.Owner = SomebodyElse
			k.Token = wire.ReservedToken
		}
	}
}

// swap validates a Swap and executes it on this node.
func (l local) swap(ctx context.Context, c *wire.Call) error {
	req := c.SwapRequest()
	if err := req.Validate(); err != nil {
		return err
	}
	result, err := l.Swap(ctx, req)
	if err == nil {
		c.Swapped = &result
	}
	return err
}
