package oracle

import (
	"math"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
)

// checkSwap checks that a swap reclaims only expired locks, changes only the locks of other swaps, and gives the requested
// TTL. checkEffects must have been called for the command.
func (a *logCheck) checkSwap(c fsm.Command, r fsm.Result, report reporter) {
	for _, f := range effects(r) {
		switch h := a.holds[f.Ended]; {
		case h == nil:
		case f.Released && !h.swapped:
			report("a swap released the native lock with token %d of %q", h.token, h.name)
		case !f.Released && h.deadline > a.clock:
			report("token %d of %q was reclaimed %v before its deadline", h.token, h.name, time.Duration(h.deadline-a.clock))
		}
	}
	if r.Swap == nil || !r.Swap.Applied || r.Swap.Repeated {
		return
	}
	for i, step := range c.Swap.Steps {
		k := r.Swap.Keys[i]
		ttl := step.TTL
		if !step.Action.SetsTTL() || k.Token == 0 {
			continue
		}
		if ttl == fsm.NoTTL {
			ttl = math.MaxInt64
		}
		if step.Creates() { // a key that is already held can be replaced under any limit
			a.checkWithinLimit(k.Token, part{name: step.Name}, report)
		}
		if step.Action == fsm.SwapGrant {
			a.addHold(sema.Info{Name: step.Name, Owner: step.Owner, Token: k.Token, Timeout: ttl}, k.Deadline, report)
			a.holds[k.Token].swapped = true
		}
		h := a.holds[k.Token]
		if h == nil || !h.swapped {
			report("a swap changed the TTL of the native lock with token %d of %q", k.Token, step.Name)
			continue
		}
		h.ttl = ttl
		a.setDeadline(h, k.Deadline)
		if off := time.Duration(k.Deadline - a.clock.Add(ttl)); off.Abs() > 1 {
			report("the deadline of token %d on %q is off by %v from the TTL that a swap requested", h.token, h.name, off)
		}
	}
}
