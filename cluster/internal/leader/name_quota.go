package leader

import (
	"maps"
	"slices"
	"sync"

	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/lib/failpoint"
)

// The state machine checks the quota on names against those that are in use. A waiting multi-lock takes its other names
// later, when it can no longer be rejected, so the leader enforces a stricter rule: the names that are in use, those
// of waiting multi-locks and those of pending commands must fit the quota together. Changing the state machine's own
// check would need a new feature level.

// pendingNames counts the pending commands that may lock each name.
type pendingNames struct {
	mu     sync.Mutex
	counts map[string]int
}

// remove forgets the names of a command that was applied or dropped.
func (n *pendingNames) remove(c *fsm.Command) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for name := range c.NewLocks() {
		if n.counts[name]--; n.counts[name] == 0 {
			delete(n.counts, name)
		}
	}
}

// applyNameQuota records the names of a proposal that is about to be queued. If they exceed the quota, it replaces the
// command with a query and sets the proposal's rejection. The query confirms that this node still leads, and thus that
// no other leader has granted an earlier copy of the request.
func (l *Leader) applyNameQuota(p *proposal) {
	c := p.last()
	pending := &l.pendingNames
	hasQuota := c.Account != nil && c.Account.AllNames != 0
	countsForOthers := l.env.MayHaveQuotas && c.Account == nil && c.MaxNewLocks() > 0
	if (!hasQuota && !countsForOthers) || failpoint.On(failpoint.NamesUncounted) {
		return
	}
	pending.mu.Lock()
	defer pending.mu.Unlock()
	switch {
	case !hasQuota || l.namesFit(c):
		if pending.counts == nil {
			pending.counts = map[string]int{}
		}
		for name := range c.NewLocks() {
			pending.counts[name]++
		}
		p.hasPendingNames = true
	case l.env.Machine.KnowsAttempt(c.Name, c.Attempt): // a duplicate gets its recorded outcome, and locks nothing
	case c.Kind == fsm.Acquire && !c.Wait && l.env.Machine.LookAsNow(c.Name, c.Terms, l.clock.now).Held:
		c.Token = fsm.NoHold // the caller learns that the lock is busy, and is not granted it if that has changed
	default:
		p.rejection = c.Account.NamesError()
		*c = fsm.Command{Kind: fsm.Query}
	}
}

// namesFit reports whether a command adds no name or stays within its quota. l.pendingNames.mu must be held.
func (l *Leader) namesFit(c *fsm.Command) bool {
	pending := l.pendingNames.counts
	quota := int(c.Account.AllNames)
	var names []string
	for name := range c.NewLocks() {
		if pending[name] == 0 {
			names = append(names, name)
		}
	}
	counted, added := l.env.Machine.AllNames(names)
	if added == 0 || counted+added+len(pending) <= quota {
		return true
	}
	counted, added = l.env.Machine.AllNames(slices.AppendSeq(names, maps.Keys(pending))) // some may be counted already
	return counted+added <= quota
}
