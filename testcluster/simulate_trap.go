package testcluster

import (
	"context"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode"

	"github.com/semanode/sema/internal/lib/wakeup"
)

// pendingEffect is an effect that has not run yet.
type pendingEffect struct {
	effect
	replica   *Replica
	release   func()        // lets the call continue; it may be called more than once
	tried     chan struct{} // closed when the effect has run, was skipped or is blocked in the database
	markTried func()

	// A fault sets these before it calls release.
	mayBeStale bool          // the replica was paused before the effect, or had another fault recently
	delay      time.Duration // before the effect runs
	late       bool          // during the pause, the name of an expired lock was granted again, and another replica worked
	stale      bool          // the expired lock was also reclaimed, which a free permit or another reader does not require
	resultDue  chan struct{} // if not nil, the call returns only once it is closed
}

// effectKind returns the name of an effect without its numbers and IDs.
func effectKind(what string) string {
	words := strings.FieldsFunc(what, func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) })
	return strings.Join(slices.DeleteFunc(words, numberOrID.MatchString), " ")
}

var numberOrID = regexp.MustCompile(`\d|^[[:xdigit:]]{4,}$`)

// trap passes pending effects to the goroutine that injects faults.
type trap struct {
	effects chan *pendingEffect
	removed chan struct{}
}

// intercept offers an effect to the trap, if one is set, and waits until the effect may run.
func (s *simulation) intercept(r *Replica, next effect) *pendingEffect {
	released := make(chan struct{})
	e := &pendingEffect{effect: next, replica: r, tried: make(chan struct{})}
	e.markTried = sync.OnceFunc(func() { close(e.tried) })
	e.release = sync.OnceFunc(func() { close(released) })
	s.mu.Lock()
	s.seen[e.kind] = true
	trap := s.trap
	s.mu.Unlock()
	if trap == nil {
		return e
	}
	select {
	case trap.effects <- e:
		<-released
		if e.delay > 0 {
			wakeup.Sleep(s.ctx, e.delay)
			r.host.gate.Pass(nil)
		}
	case <-trap.removed:
	}
	return e
}

// awaitEffect returns the next pending effect that matches, or nil after the timeout or once ctx is done. The caller
// must release it.
func (s *simulation) awaitEffect(ctx context.Context, timeout time.Duration, matches func(*pendingEffect) bool) *pendingEffect {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	trap := &trap{effects: make(chan *pendingEffect), removed: make(chan struct{})}
	defer close(trap.removed)
	s.mu.Lock()
	s.trap = trap
	s.mu.Unlock()
	for ctx.Err() == nil {
		select {
		case e := <-trap.effects:
			if matches(e) {
				return e
			}
			e.release()
		case <-ctx.Done():
		}
	}
	return nil
}
