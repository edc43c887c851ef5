package testcluster_test

import (
	"context"
	"sync"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/fakenode"
	"github.com/semanode/sema/internal/session"
)

// sessionFlaws are the flaws of the optional interfaces, which fake does not implement.
var sessionFlaws = []flaw{
	"a wait is answered with nothing", "who holds need not wait", "who waits asks again and again",
	"who waits loses the place to who comes", "who waits is served before the deadline",
	"who left keeps the place", "who left has it all the same", "nobody is told the place",
	"nobody is told how many wait", "a fork is no other", "a fork can do less", "a fork is elsewhere",
	"everybody is alone", "readers are writers", "released is released",
}

// flawedSession is a Session with a flaw.
type flawedSession struct {
	*session.Session
	flaw  flaw
	queue *sharedQueue
}

// sharedQueue is the state that all users of a flawed session share.
type sharedQueue struct {
	mu      sync.Mutex
	pollers int                // number of users that are polling
	last    context.CancelFunc // evicts the most recent waiter
}

// flawedSessions returns a function that opens flawed sessions on one in-memory node.
func flawedSessions(f flaw) func() sema.Service {
	node, queue := expiringNode{Node: new(fakenode.Node)}, new(sharedQueue)
	if f == "who waits is served before the deadline" {
		node.early = 100 * time.Millisecond
	}
	return func() sema.Service { return flawedSession{session.New(node, sema.ClientID{}), f, queue} }
}

// AcquireWait implements [sema.Waiter].
func (l flawedSession) AcquireWait(ctx context.Context, name, owner string, timeout time.Duration, notify func(sema.Place)) (sema.Info, error) {
	wait := func(ctx context.Context) (sema.Info, error) {
		return l.Session.AcquireWait(ctx, name, owner, timeout, notify)
	}
	switch l.flaw {
	case "a wait is answered with nothing":
		_, err := wait(ctx)
		return sema.Info{}, err
	case "nobody is told the place":
		notify = nil
	case "who holds need not wait":
		if info, err := l.Session.Get(ctx, name); err == nil && info.Status == sema.Acquired {
			return info, nil
		}
	case "who waits asks again and again":
		return l.pollAcquire(ctx, name, owner, timeout)
	case "who left keeps the place":
		return abandonCall(ctx, wait)
	case "who left has it all the same":
		info, err := wait(ctx)
		if err == nil {
			<-time.After(time.Millisecond)
			err = ctx.Err()
		}
		return info, err
	case "who waits loses the place to who comes":
		place, lose := context.WithCancel(ctx)
		defer lose()
		l.queue.evictPrevious(lose)
		if info, err := wait(place); err == nil || ctx.Err() != nil {
			return info, err
		}
	}
	return wait(ctx)
}

// pollAcquire polls until it acquires the lock, ignoring the queue.
func (l flawedSession) pollAcquire(ctx context.Context, name, owner string, timeout time.Duration) (sema.Info, error) {
	l.queue.addPollers(+1)
	defer l.queue.addPollers(-1)
	for {
		info, err := l.Acquire(ctx, name, owner, timeout)
		if err != nil || info.Status == sema.Acquired {
			return info, err
		}
		select {
		case <-time.After(10 * time.Millisecond):
		case <-ctx.Done():
			return sema.Info{}, ctx.Err()
		}
	}
}

// abandonCall returns when ctx is done, but leaves the call running.
func abandonCall(ctx context.Context, wait func(context.Context) (sema.Info, error)) (sema.Info, error) {
	type answer struct {
		info sema.Info
		err  error
	}
	answers := make(chan answer, 1)
	go func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), maxExtraTime)
		defer cancel()
		info, err := wait(ctx)
		answers <- answer{info, err}
	}()
	select {
	case a := <-answers:
		return a.info, a.err
	case <-ctx.Done():
		return sema.Info{}, ctx.Err()
	}
}

func (s *sharedQueue) addPollers(n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pollers += n
}

func (s *sharedQueue) evictPrevious(lose context.CancelFunc) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.last != nil {
		s.last()
	}
	s.last = lose
}

// Get implements [sema.Service].
func (l flawedSession) Get(ctx context.Context, name string) (sema.Info, error) {
	info, err := l.Session.Get(ctx, name)
	switch l.flaw {
	case "nobody is told how many wait":
		info.Waiting = 0
	case "who waits asks again and again":
		l.queue.mu.Lock()
		defer l.queue.mu.Unlock()
		info.Waiting = l.queue.pollers
	}
	return info, err
}

// WithTerms implements [sema.Sharer].
func (l flawedSession) WithTerms(t sema.Terms) sema.Service {
	switch l.flaw {
	case "everybody is alone":
		t.Permits, t.Weight = 0, 0
	case "readers are writers":
		t.Shared = false
	case "released is released":
		t.AtLeast = 0
	}
	return l.Session.WithTerms(t)
}

// Fork implements [sema.Forker].
func (l flawedSession) Fork() sema.Service {
	fork := flawedSession{l.Session.Fork().(*session.Session), l.flaw, l.queue}
	switch l.flaw {
	case "a fork is no other":
		return l
	case "a fork can do less":
		return struct{ sema.Service }{fork}
	case "a fork is elsewhere":
		return flawedSessions(l.flaw)()
	}
	return fork
}
