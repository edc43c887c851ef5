package leader

import (
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
)

// overload tracks a period during which the proposal queue rejects commands, so that its start and end
// are logged once.
type overload struct {
	active   atomic.Bool
	rejected atomic.Uint64 // commands rejected since the overload began
	last     atomic.Int64  // time of the last rejection, in Unix nanoseconds
}

// overloadEndsAfter is the time without rejections after which an overload is over.
const overloadEndsAfter = 10 * time.Second

// countOverload counts n commands that were rejected because the queue is full or too slow.
func (l *Leader) countOverload(n int64) {
	over := &l.env.overload
	l.env.Stats.Overloaded.Add(uint64(n))
	over.rejected.Add(uint64(n))
	over.last.Store(time.Now().UnixNano())
	if over.active.CompareAndSwap(false, true) {
		l.env.Log.Warn("overloaded: rejecting commands until the proposal queue drains", "queue", l.queue.limit)
	}
}

// endIfOver ends the overload if nothing was rejected recently. It is called periodically.
func (o *overload) endIfOver(log hclog.Logger) {
	if o.active.Load() && time.Now().UnixNano()-o.last.Load() > int64(overloadEndsAfter) && o.active.CompareAndSwap(true, false) {
		log.Info("no longer overloaded", "refused", o.rejected.Swap(0))
	}
}
