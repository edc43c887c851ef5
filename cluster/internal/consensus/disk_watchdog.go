package consensus

import (
	"fmt"
	"sync"
	"time"
)

// ticksPerTimeout is the number of watchdog ticks in one timeout.
const ticksPerTimeout = 10

// maxTimeouts limits how long [StoreConfig.KeepWaiting] can extend an operation. It must be below excusedTimeouts, or the
// watchdog of the main loop would stop the node first.
const maxTimeouts = 30

// operation is a disk operation in progress. Its duration is counted in ticks of a tenth of the
// timeout. No ticks occur while the process or machine is suspended, so a pause is not mistaken for a
// hung disk. Operations and their timers are pooled, because every entry needs one.
type operation struct {
	store *Store
	timer *time.Timer

	mu    sync.Mutex // guards the fields below
	name  string
	ticks int  // from the first tick on, the operation is slow
	timed bool // false once the operation has returned or has stopped the node
}

// SlowAfter is how long an operation has to take to count as slow.
func (s *Store) SlowAfter() time.Duration { return s.cfg.Timeout / ticksPerTimeout }

// SlowOperations returns the number of slow operations in progress.
func (s *Store) SlowOperations() int { return int(s.slow.Load()) }

// watch starts timing an operation. The caller must call stop when the operation returns.
func (s *Store) watch(name string) *operation {
	if op, ok := s.idle.Get().(*operation); ok {
		op.mu.Lock()
		defer op.mu.Unlock()
		op.name = name
		op.timed = true
		op.timer.Reset(s.SlowAfter())
		return op
	}
	op := &operation{store: s, name: name, timed: true}
	op.mu.Lock()
	defer op.mu.Unlock()
	op.timer = time.AfterFunc(s.SlowAfter(), op.tick)
	return op
}

func (op *operation) tick() {
	cfg := &op.store.cfg
	cfg.Clock.Monotonic() // blocks while a simulated machine is paused
	op.mu.Lock()
	if !op.timed {
		op.mu.Unlock()
		return
	}
	op.ticks++
	name, ticks := op.name, op.ticks
	if ticks == 1 {
		op.store.slow.Add(1)
	}
	op.timer.Reset(op.store.SlowAfter())
	op.mu.Unlock()

	if ticks == 1 && cfg.OnSlow != nil {
		cfg.OnSlow(name, false)
	}
	if ticks%ticksPerTimeout == 0 {
		op.timeOut(name, ticks/ticksPerTimeout)
	}
}

// timeOut stops the node after the operation has taken the given number of timeouts, unless the node should keep waiting.
func (op *operation) timeOut(name string, timeouts int) {
	cfg := &op.store.cfg
	mayExtend := cfg.KeepWaiting != nil && timeouts < maxTimeouts
	if mayExtend && cfg.KeepWaiting() {
		return
	}
	op.mu.Lock()
	stillStalled := op.timed // the operation may have returned during KeepWaiting
	op.timed = false
	op.mu.Unlock()
	if stillStalled {
		waited := time.Duration(timeouts) * cfg.Timeout
		cfg.Fail(fmt.Errorf("disk stalled: %s has taken longer than %v: check the disk, then restart the node", name, waited))
	}
}

// stop stops timing an operation. An operation whose timer has fired is not reused, because a call of tick
// that is still running would count against the next one.
func (op *operation) stop() {
	op.mu.Lock()
	op.timed = false
	timerPending := op.timer.Stop()
	name := op.name
	slow := op.ticks > 0
	if slow {
		op.store.slow.Add(-1)
	}
	op.mu.Unlock()
	if onSlow := op.store.cfg.OnSlow; slow && onSlow != nil {
		onSlow(name, true)
	}
	if timerPending && !slow {
		op.store.idle.Put(op)
	}
}
