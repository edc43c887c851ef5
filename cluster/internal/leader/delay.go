package leader

import (
	"math"
	"time"

	"github.com/semanode/sema/fsm"
)

// delaysPerDeadline keeps a delay from using up much of the time that a caller has left.
const delaysPerDeadline = 10

// allowedDelay returns how long a proposal, for which space is reserved, may wait for others to share its entry.
func (l *Leader) allowedDelay(p *proposal) time.Duration {
	delay := time.Duration(math.MaxInt64)
	for i := range p.commands {
		delay = min(delay, l.commandDelay(&p.commands[i]))
		if delay == 0 {
			return 0
		}
	}
	hasDeadline := p.request != nil && !p.request.call.Deadline.IsZero()
	if hasDeadline && time.Until(p.request.call.Deadline) < delaysPerDeadline*delay {
		return 0
	}
	return delay
}

func (l *Leader) commandDelay(c *fsm.Command) time.Duration {
	switch {
	case c.Kind == fsm.Touch:
		return l.renewalDelay(c)
	case c.Kind == fsm.Acquire && c.Wait:
		return l.joinDelay(c)
	}
	return 0
}
