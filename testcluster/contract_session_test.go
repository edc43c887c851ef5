package testcluster_test

import (
	"context"
	"sync"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/client/session"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/wire"
)

// sessionFlaws are the flaws of the optional interfaces, which fake does not implement.
var sessionFlaws = []flaw{
	"wait returns an empty result", "holder skips the queue", "wait polls instead of queuing",
	"new waiter evicts the previous one", "waiter is served before the deadline",
	"canceled waiter stays queued", "canceled waiter keeps its grant", "waiter gets no position updates",
	"get omits the queue length", "fork shares its parent's locks", "fork lacks optional interfaces", "fork uses different semaphores",
	"permits are ignored", "shared locks are exclusive", "minimum hold time is ignored",
	"further names are ignored", "maximum hold time is ignored", "revocation ends the lease",
}

// flawedSession is a Session with a flaw.
type flawedSession struct {
	*session.Session
	flaw  flaw
	queue *sharedQueue
	node  expiringNode
}

// sharedQueue is the state that all users of a flawed session share.
type sharedQueue struct {
	mu      sync.Mutex
	pollers int                // number of users that are polling
	last    context.CancelFunc // evicts the most recent waiter
}

// flawedSessions returns a function that opens flawed sessions on one in-memory node.
func flawedSessions(f flaw) func() sema.Service {
	node := expiringNode{Node: new(fakenode.Node)}
	queue := new(sharedQueue)
	if f == "waiter is served before the deadline" {
		node.early = 100 * time.Millisecond
	}
	return func() sema.Service { return flawedSession{session.New(node, sema.ClientID{}), f, queue, node} }
}

// AcquireWait implements [sema.Waiter].
func (l flawedSession) AcquireWait(ctx context.Context, name, owner string, timeout time.Duration, notify func(sema.Place)) (sema.Info, error) {
	wait := func(ctx context.Context) (sema.Info, error) {
		return l.Session.AcquireWait(ctx, name, owner, timeout, notify)
	}
	switch l.flaw {
	case "wait returns an empty result":
		_, err := wait(ctx)
		return sema.Info{}, err
	case "waiter gets no position updates":
		notify = nil
	case "holder skips the queue":
		if info, err := l.Session.Get(ctx, name); err == nil && info.Status == sema.Acquired {
			return info, nil
		}
	case "wait polls instead of queuing":
		return l.pollAcquire(ctx, name, owner, timeout)
	case "canceled waiter stays queued":
		return abandonCall(ctx, wait)
	case "canceled waiter keeps its grant":
		info, err := wait(ctx)
		if err == nil {
			<-time.After(time.Millisecond)
			err = ctx.Err()
		}
		return info, err
	case "new waiter evicts the previous one":
		place, lose := context.WithCancel(ctx)
		defer lose()
		// In virtual time, the sleeps order the steps: the previous waiter leaves, this one joins, and that one rejoins.
		l.queue.evictPrevious(lose)
		time.Sleep(time.Millisecond)
		if info, err := wait(place); err == nil || ctx.Err() != nil {
			return info, err
		}
		time.Sleep(2 * time.Millisecond)
	}
	return wait(ctx)
}

// pollAcquire polls until it acquires the lock, ignoring the queue.
func (l flawedSession) pollAcquire(ctx context.Context, name, owner string, timeout time.Duration) (sema.Info, error) {
	// A poll between a check's release and its next call would look like a handoff. So the poller counts as a
	// waiter only after its first try, and never wakes at the same virtual instant as the check.
	const interval = 10*time.Millisecond + time.Nanosecond
	for first := true; ; first = false {
		info, err := l.Acquire(ctx, name, owner, timeout)
		if err != nil || info.Status == sema.Acquired {
			return info, err
		}
		if first {
			l.queue.addPollers(+1)
			defer l.queue.addPollers(-1)
		}
		select {
		case <-time.After(interval):
		case <-ctx.Done():
			return sema.Info{}, ctx.Err()
		}
	}
}

// abandonCall returns when ctx is done, but leaves the call running.
func abandonCall(ctx context.Context, wait func(context.Context) (sema.Info, error)) (sema.Info, error) {
	type result struct {
		info sema.Info
		err  error
	}
	results := make(chan result, 1)
	go func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), maxExtraTime)
		defer cancel()
		info, err := wait(ctx)
		results <- result{info, err}
	}()
	select {
	case a := <-results:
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
	case "get omits the queue length":
		info.Waiting = 0
	case "wait polls instead of queuing":
		l.queue.mu.Lock()
		defer l.queue.mu.Unlock()
		info.Waiting = l.queue.pollers
	}
	return info, err
}

// WithTerms implements [sema.Sharer].
func (l flawedSession) WithTerms(t sema.Terms) sema.Service {
	switch l.flaw {
	case "permits are ignored":
		t.Permits = 0
		t.Weight = 0
	case "shared locks are exclusive":
		t.Shared = false
	case "minimum hold time is ignored":
		t.AtLeast = 0
	case "further names are ignored":
		t.Also = sema.Parts{}
	case "maximum hold time is ignored":
		t.AtMost = 0
	}
	return l.Session.WithTerms(t)
}

// Revoke is like the Go client's.
func (l flawedSession) Revoke(ctx context.Context, name string, token uint64, grace time.Duration) (sema.Info, error) {
	if l.flaw == "revocation ends the lease" {
		defer l.node.End(name)
	}
	return l.node.Revoke(ctx, wire.RevokeRequest{Name: name, Token: token, Grace: grace})
}

// Fork implements [sema.Forker].
func (l flawedSession) Fork() sema.Service {
	fork := flawedSession{l.Session.Fork().(*session.Session), l.flaw, l.queue, l.node}
	switch l.flaw {
	case "fork shares its parent's locks":
		return l
	case "fork lacks optional interfaces":
		return struct{ sema.Service }{fork}
	case "fork uses different semaphores":
		return flawedSessions(l.flaw)()
	}
	return fork
}
