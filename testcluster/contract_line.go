package testcluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/semanode/sema"
)

// waiting is a user with an AcquireWait in progress.
type waiting struct {
	*user
	leave func() // cancels the wait
	// done is closed when the wait returns. The fields below are valid after that.
	done  chan struct{}
	h     hold
	ended time.Time
	err   error
}

// waits starts a wait, and returns once it is the nth in the queue.
func (u *user) waits(name string, timeout time.Duration, nth int, told func(sema.Place)) *waiting {
	u.s.Helper()
	ctx, cancel := context.WithCancel(u.s.ctx)
	w := u.waitsWith(ctx, name, timeout, told)
	w.leave = cancel
	u.s.eventually(fmt.Sprintf("%s to reach queue position %d", u.owner, nth), func() error {
		select {
		case <-w.done:
			u.s.Fatalf("%s: AcquireWait(%.40q) on a held lock returned %v, error %v; want it to wait", u.owner, name, show(w.h.Info), w.err)
		default:
		}
		return u.s.countLine(name, nth)
	})
	return w
}

func (u *user) waitsWith(ctx context.Context, name string, timeout time.Duration, told func(sema.Place)) *waiting {
	u.s.Helper()
	svc, ok := u.Service.(sema.Waiter)
	if !ok {
		u.s.Skip("the Service does not implement sema.Waiter")
	}
	w := &waiting{user: u, done: make(chan struct{})}
	u.s.start(func() {
		defer close(w.done)
		sent := time.Now()
		info, err := svc.AcquireWait(ctx, u.s.full(name), u.owner, timeout, told)
		w.h, w.err, w.ended = hold{info, sent}, err, time.Now()
		if err == nil {
			u.noteTaken(info)
		}
	})
	return w
}

// getsIt waits for the grant and checks it.
func (w *waiting) getsIt(name string, timeout time.Duration) hold {
	w.s.Helper()
	await(w.s, w.owner+" to acquire "+name, w.done)
	if w.err != nil || w.h.Status != sema.Acquired {
		w.s.Fatalf("%s: AcquireWait(%.40q) = %v, error %v; want ACQUIRED", w.owner, name, show(w.h.Info), w.err)
	}
	w.s.isGrant(w.user, name, timeout, w.h.Info)
	return w.h
}

// hasLeft checks that the wait fails with the given error and a known outcome.
func (w *waiting) hasLeft(name string, want error) {
	w.s.Helper()
	await(w.s, w.owner+" to leave the queue of "+name, w.done)
	if !errors.Is(w.err, want) || errors.Is(w.err, sema.ErrOutcomeUnknown) {
		w.s.Errorf("%s: abandoned AcquireWait(%.40q) = %v, error %v; want %v with a known outcome", w.owner, name, show(w.h.Info), w.err, want)
	}
}

// inLine waits until the queue has the given length.
func (s *scene) inLine(name string, want int) {
	s.Helper()
	s.eventually(fmt.Sprintf("%d waiters in the queue", want), func() error { return s.countLine(name, want) })
}

func (s *scene) countLine(name string, want int) error {
	info, err := s.alice.Get(s.ctx, s.full(name))
	if err == nil && info.Waiting != want {
		err = fmt.Errorf("got %d waiters from Get", info.Waiting)
	}
	return err
}
