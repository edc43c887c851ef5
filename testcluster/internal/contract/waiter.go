package contract

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/semanode/sema"
)

// waiter is a user with an AcquireWait in progress.
type waiter struct {
	*user
	leave func() // cancels the wait
	// done is closed when the wait returns. The fields below are valid after that.
	done  chan struct{}
	h     hold
	ended time.Time
	err   error
}

// enqueue starts a wait, and returns once it is the nth in the queue.
func (u *user) enqueue(name string, nth int, notify func(sema.Place)) *waiter {
	u.s.Helper()
	ctx, cancel := context.WithCancel(u.s.ctx)
	w := u.startWait(ctx, name, notify)
	w.leave = cancel
	u.s.eventually(fmt.Sprintf("%s to reach queue position %d", u.owner, nth), func() error {
		select {
		case <-w.done:
			u.s.Fatalf("%s: AcquireWait(%.40q) on a held lock returned %v, error %v; want it to wait", u.owner, name, formatInfo(w.h.Info), w.err)
		default:
		}
		return u.s.checkQueueLength(name, nth)
	})
	return w
}

func (u *user) startWait(ctx context.Context, name string, notify func(sema.Place)) *waiter {
	u.s.Helper()
	svc, ok := u.Service.(sema.Waiter)
	if !ok {
		u.s.Skip("the Service does not implement sema.Waiter")
	}
	w := &waiter{user: u, done: make(chan struct{})}
	u.s.start(func() {
		defer close(w.done)
		sent := time.Now()
		info, err := svc.AcquireWait(ctx, u.s.fullName(name), u.owner, longTTL, notify)
		w.h = hold{info, sent}
		w.err = err
		w.ended = time.Now()
		if err == nil {
			u.trackGrant(info)
		}
	})
	return w
}

// mustBeGranted waits for the grant and checks it.
func (w *waiter) mustBeGranted(name string) hold {
	w.s.Helper()
	await(w.s, w.owner+" to acquire "+name, w.done)
	if w.err != nil || w.h.Status != sema.Acquired {
		w.s.Fatalf("%s: AcquireWait(%.40q) = %v, error %v; want ACQUIRED", w.owner, name, formatInfo(w.h.Info), w.err)
	}
	w.s.checkGrant(w.user, name, longTTL, w.h.Info)
	return w.h
}

// mustFail checks that the wait fails with the given error and a known outcome.
func (w *waiter) mustFail(name string, want error) {
	w.s.Helper()
	await(w.s, w.owner+" to leave the queue of "+name, w.done)
	if !errors.Is(w.err, want) || errors.Is(w.err, sema.ErrOutcomeUnknown) {
		w.s.Errorf("%s: abandoned AcquireWait(%.40q) = %v, error %v; want %v with a known outcome",
			w.owner, name, formatInfo(w.h.Info), w.err, want)
	}
}

func (s *fixture) awaitQueueLength(name string, want int) {
	s.Helper()
	s.eventually(fmt.Sprintf("%d waiters in the queue", want), func() error { return s.checkQueueLength(name, want) })
}

func (s *fixture) checkQueueLength(name string, want int) error {
	info, err := s.alice.Get(s.ctx, s.fullName(name))
	if err == nil && info.Waiting != want {
		err = fmt.Errorf("got %d waiters from Get", info.Waiting)
	}
	return err
}
