package testcluster

import (
	"context"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode"
)

// pendingEffect is a call of [Replica.Do] whose effect has not run yet.
type pendingEffect struct {
	replica *Replica
	what    string
	kind    string
	stale   bool          // during its pause, another replica took over an expired lock and worked; set before release
	release func()        // lets the call continue; it may be called more than once
	done    chan struct{} // closed when the call returns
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
func (s *simulation) intercept(r *Replica, what string) *pendingEffect {
	released := make(chan struct{})
	e := &pendingEffect{replica: r, what: what, kind: effectKind(what), done: make(chan struct{})}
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
