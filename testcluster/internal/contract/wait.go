package contract

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/semanode/sema"
)

// waitChecks test the optional [sema.Waiter] interface.

var waitChecks = []Check{
	{"a free semaphore is acquired immediately", func(s *fixture) {
		w := s.bob.startWait(s.ctx, "a", nil)
		h := w.mustBeGranted("a")
		s.checkUnchanged("a", h)
		s.bob.mustRenew("a", h)
		s.bob.mustRelease("a")
		s.checkFree("a")
	}},
	{"waiters are served in FIFO order", fifoOrder},
	{"a release hands the lock directly to the next waiter", func(s *fixture) {
		a := s.alice.mustAcquire("a", longTTL)
		w := s.bob.enqueue("a", 1, nil)
		s.alice.mustRelease("a")
		h := s.user("carol").tryAcquire("a", longTTL)
		if h.Status != sema.OwnedBySomeoneElse || h.Owner != "bob" || h.Token <= a.Token {
			s.Errorf("alice released and bob was next, but carol's acquire returned %v", formatInfo(h.Info))
		}
		s.alice.mustFailRenew("a")
		b := w.mustBeGranted("a")
		if b.Token != h.Token {
			s.Errorf("bob has token %d, but carol's acquire reported %d", b.Token, h.Token)
		}
		s.checkUnchanged("a", b)
	}},
	{"a waiter is notified of its position and the holder", positionUpdates},
	{"every client sees the number of waiters", func(s *fixture) {
		h := s.alice.mustAcquire("a", longTTL)
		s.bob.enqueue("a", 1, nil)
		w := s.user("carol").enqueue("a", 2, nil)
		for _, u := range []*user{s.alice, s.user("dave")} {
			info, err := u.Get(s.ctx, h.Name)
			if err != nil || info.Waiting != 2 {
				s.Errorf("with two waiters, Get by %s = %v, error %v", u.owner, formatInfo(info), err)
			}
		}
		w.leave()
		s.awaitQueueLength("a", 1)
		s.checkUnchanged("a", h)
	}},
	{"a canceled waiter leaves the queue", func(s *fixture) {
		s.alice.mustAcquire("a", longTTL)
		b := s.bob.enqueue("a", 1, nil)
		c := s.user("carol").enqueue("a", 2, nil)
		b.leave()
		b.mustFail("a", context.Canceled)
		s.awaitQueueLength("a", 1)
		s.alice.mustRelease("a")
		h := c.mustBeGranted("a")
		s.checkUnchanged("a", h)
		s.bob.mustFailRenew("a")
		c.mustRelease("a")
		s.checkFree("a")
	}},
	{"a timed-out waiter leaves the queue", func(s *fixture) {
		h := s.alice.mustAcquire("a", longTTL)
		ctx, cancel := context.WithTimeout(s.ctx, shortTTL)
		defer cancel()
		w := s.bob.startWait(ctx, "a", nil)
		w.mustFail("a", context.DeadlineExceeded)
		s.awaitQueueLength("a", 0)
		s.checkUnchanged("a", h)
		s.alice.mustRelease("a")
		s.checkFree("a")
	}},
	{"a waiter canceled during a handover gets a definite outcome", cancelDuringHandover},
	{"an expired lock goes to the next waiter, but not before its deadline", func(s *fixture) {
		h := s.alice.mustAcquire("a", 2*shortTTL)
		w := s.bob.enqueue("a", 1, nil)
		s.sleep(shortTTL)
		h = s.alice.mustRenew("a", h)
		b := w.mustBeGranted("a")
		h.checkLastedTTL(s, w.ended)
		s.checkUnchanged("a", b)
		s.alice.mustFailRenew("a")
		s.alice.mustFailRelease("a")
	}},
	{"waiting for one's own lock leaves nothing behind", func(s *fixture) {
		h := s.alice.mustAcquire("a", longTTL)
		w := s.alice.enqueue("a", 1, nil)
		w.leave()
		w.mustFail("a", context.Canceled)
		s.checkUnchanged("a", h)
		s.alice.mustRenew("a", h)
	}},
}

func fifoOrder(s *fixture) {
	last := s.alice.mustAcquire("a", longTTL)
	var queue []*waiter
	for i, u := range s.users(4) {
		queue = append(queue, u.enqueue("a", i+1, nil))
	}
	s.alice.mustRelease("a")
	for i, w := range queue {
		h := w.mustBeGranted("a")
		if h.Token <= last.Token {
			s.Errorf("%s has token %d, which is not higher than the previous token %d", w.owner, h.Token, last.Token)
		}
		for _, later := range queue[i+1:] {
			select {
			case <-later.done:
				s.Fatalf("%s is queued behind the holder %s, but its wait returned %v, error %v",
					later.owner, w.owner, formatInfo(later.h.Info), later.err)
			default:
			}
		}
		s.checkUnchanged("a", h)
		w.mustRelease("a")
		last = h
	}
	s.checkFree("a")
}

func positionUpdates(s *fixture) {
	h := s.alice.mustAcquire("a", longTTL)
	var mu sync.Mutex
	var places []sema.Place
	next := s.bob.enqueue("a", 1, nil)
	c := s.user("carol")
	w := c.enqueue("a", 2, func(p sema.Place) {
		mu.Lock()
		defer mu.Unlock()
		places = append(places, p)
	})
	awaitUpdate := func(position int, holder string) {
		s.Helper()
		s.eventually(fmt.Sprintf("carol to be notified of position %d behind %s", position, holder), func() error {
			mu.Lock()
			defer mu.Unlock()
			if len(places) == 0 {
				return errors.New("no notification yet")
			}
			if p := places[len(places)-1]; p.Position != position || p.Holder.Owner != holder {
				return fmt.Errorf("last notification: position %d, holder %v", p.Position, formatInfo(p.Holder))
			}
			return nil
		})
	}
	awaitUpdate(2, "alice")
	mu.Lock()
	first := places[0].Holder
	mu.Unlock()
	s.checkSameLock("the position update", first, h)
	s.alice.mustRelease("a")
	awaitUpdate(1, "bob")
	next.mustBeGranted("a") // carol may be notified before bob's wait returns
	s.bob.mustRelease("a")
	w.mustBeGranted("a")
	c.mustRelease("a")
	for _, p := range places {
		if p.Position < 1 || p.Position > 2 {
			s.Errorf("carol was notified of position %d; want 1 or 2", p.Position)
		}
	}
}

// cancelDuringHandover cancels a wait at about the time it is granted. Either may win, but the response must
// match the lock's state.
func cancelDuringHandover(s *fixture) {
	const rounds = 10
	tally := map[bool]int{}
	for i := range rounds {
		name := fmt.Sprint(i)
		s.alice.mustAcquire(name, longTTL)
		w := s.bob.enqueue(name, 1, nil)
		s.start(func() {
			<-time.After(time.Duration(i) * time.Millisecond / 4)
			w.leave()
		})
		s.alice.mustRelease(name)
		await(s, "bob's wait to return", w.done)
		tally[w.err == nil]++
		if w.err == nil {
			s.checkUnchanged(name, w.mustBeGranted(name))
			s.bob.mustRelease(name)
		} else {
			w.mustFail(name, context.Canceled)
		}
		s.checkFree(name)
	}
	s.Logf("bob canceled during the handover and acquired the lock in %d of %d rounds", tally[true], rounds)
}
