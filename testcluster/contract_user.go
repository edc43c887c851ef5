package testcluster

import (
	"errors"
	"time"

	"github.com/semanode/sema"
)

// user is a user in a check, with a Service of its own. Its methods make a call and fail the test
// if the result is not the one that the name says.
type user struct {
	sema.Service
	s     *scene
	owner string
}

// hold is a hold that a user was granted.
type hold struct {
	sema.Info
	sent time.Time // just before the acquire or the last touch
}

// stood checks that a hold did not end before its timeout.
func (h hold) stood(s *scene, ended time.Time) {
	s.Helper()
	if stood := ended.Sub(h.sent); stood < h.Timeout-sema.DriftMargin(h.Timeout) {
		s.Errorf("the lock of %s was reclaimed %v after it was last acquired or renewed; its TTL is %v", h.Owner, stood, h.Timeout)
	}
}

// asks makes an acquire and accepts any answer.
func (u *user) asks(name string, timeout time.Duration) hold {
	u.s.Helper()
	sent := time.Now()
	info, err := u.Acquire(u.s.ctx, u.s.full(name), u.owner, timeout)
	if err != nil {
		u.s.Fatalf("%s: Acquire(%.40q): %v", u.owner, name, err)
	}
	u.noteTaken(info)
	return hold{info, sent}
}

// noteTaken records a hold that has to be released at the end.
func (u *user) noteTaken(info sema.Info) {
	if info.Status == sema.Acquired {
		u.s.mu.Lock()
		defer u.s.mu.Unlock()
		u.s.taken = append(u.s.taken, claim{u, info.Name})
	}
}

// takes acquires a free semaphore.
func (u *user) takes(name string, timeout time.Duration) hold {
	u.s.Helper()
	h := u.asks(name, timeout)
	if h.Status != sema.Acquired {
		u.s.Fatalf("%s: Acquire(%.40q) of a free lock = %v; want ACQUIRED", u.owner, name, show(h.Info))
	}
	u.s.isGrant(u, name, timeout, h.Info)
	return h
}

// isGrant checks the answer to an acquire that succeeded.
func (s *scene) isGrant(u *user, name string, timeout time.Duration, info sema.Info) {
	s.Helper()
	if info.Name != s.full(name) || info.Owner != u.owner || info.Timeout != timeout || info.Token == 0 {
		s.Errorf("%s: Acquire(%.40q) with TTL %v returned mismatched details: %v", u.owner, name, timeout, show(info))
	}
	if !isNear(info.CreatedAt, info.UpdatedAt) {
		s.Errorf("%s: Acquire(%.40q): CreatedAt is %v and UpdatedAt is %v; want them equal", u.owner, name, info.CreatedAt, info.UpdatedAt)
	}
	if off := time.Since(info.CreatedAt).Abs(); off > time.Hour {
		s.Errorf("%s: Acquire(%.40q): CreatedAt is %v, which is %v from now", u.owner, name, info.CreatedAt, off)
	}
	s.inUTC(u.owner+": Acquire", info)
}

// isRefused makes an acquire, which must be refused because of the other's hold.
func (u *user) isRefused(name string, by hold) {
	u.s.Helper()
	h := u.asks(name, long)
	switch {
	case h.Status == sema.OwnedBySomeoneElse:
	case h.Status == sema.ForcedReleased && time.Since(by.sent) > by.Timeout:
		u.s.Skipf("the lock of %s (TTL %v) expired before it could be checked: the machine is too busy for this test", by.Owner, by.Timeout)
	default:
		u.s.Fatalf("%s: Acquire(%.40q), held by %s, = %v; want OWNED_BY_SOMEONE_ELSE", u.owner, name, by.Owner, show(h.Info))
	}
	u.s.same("the refusal", h.Info, by)
}

// forces makes acquires until one ends the overdue hold, and checks that this happens neither too
// early nor in another way.
func (u *user) forces(name string, overdue hold) {
	u.s.Helper()
	u.s.eventually("the lock to expire", func() error {
		h := u.asks(name, long)
		switch h.Status {
		case sema.OwnedBySomeoneElse:
			return errors.New(show(h.Info))
		case sema.ForcedReleased:
			overdue.stood(u.s, time.Now())
			u.s.same("the forced release", h.Info, overdue)
		default:
			u.s.Fatalf("%s: Acquire of the expired lock of %s = %v; want FORCED_RELEASED", u.owner, overdue.Owner, show(h.Info))
		}
		return nil
	})
}

// touches touches a hold.
func (u *user) touches(name string, h hold) hold {
	u.s.Helper()
	sent := time.Now()
	info, err := u.Touch(u.s.ctx, u.s.full(name))
	if err != nil {
		u.s.Fatalf("%s: Touch(%.40q): %v", u.owner, name, err)
	}
	if info.Status != sema.Acquired || info.Name != h.Name || info.Owner != h.Owner || info.Timeout != h.Timeout || info.Token != h.Token {
		u.s.Errorf("%s: Touch of the lock %v\nreturned %v", u.owner, show(h.Info), show(info))
	}
	if !isNear(info.CreatedAt, h.CreatedAt) {
		u.s.Errorf("%s: Touch(%.40q) changed CreatedAt from %v to %v", u.owner, name, h.CreatedAt, info.CreatedAt)
	}
	if info.UpdatedAt.Before(h.UpdatedAt.Add(-near)) || info.ExpiresAt.Before(h.ExpiresAt.Add(-near)) {
		u.s.Errorf("%s: Touch(%.40q) moved the timestamps backward\nfrom %v\nto   %v", u.owner, name, show(h.Info), show(info))
	}
	u.s.inUTC(u.owner+": Touch", info)
	return hold{info, sent}
}

// cannotTouch makes a touch without a hold, which must fail.
func (u *user) cannotTouch(name string) {
	u.s.Helper()
	if info, err := u.Touch(u.s.ctx, u.s.full(name)); !errors.Is(err, sema.ErrNotHeld) {
		u.s.Errorf("%s: Touch(%.40q) without holding it = %v, error %v; want sema.ErrNotHeld", u.owner, name, show(info), err)
	}
}

// releases makes a release of the user's own hold, or of a free semaphore.
func (u *user) releases(name string) {
	u.s.Helper()
	if err := u.Release(u.s.ctx, u.s.full(name)); err != nil {
		u.s.Fatalf("%s: Release(%.40q): %v", u.owner, name, err)
	}
}

// cannotRelease makes a release while somebody else holds, which must fail.
func (u *user) cannotRelease(name string) {
	u.s.Helper()
	if err := u.Release(u.s.ctx, u.s.full(name)); !errors.Is(err, sema.ErrNotHeld) {
		u.s.Errorf("%s: Release(%.40q) of another client's lock: error %v; want sema.ErrNotHeld", u.owner, name, err)
	}
}

// sees checks the answer to a get: Acquired for the user's own hold, OwnedBySomeoneElse for
// another's.
func (u *user) sees(name string, status sema.Status, h hold) {
	u.s.Helper()
	info, err := u.Get(u.s.ctx, u.s.full(name))
	if err != nil {
		u.s.Fatalf("%s holds %.40q, but Get by %s failed: %v", h.Owner, name, u.owner, err)
	}
	u.s.same("get", info, h)
	if info.Status != status {
		u.s.Errorf("%s: Get of the lock of %s: status %v; want %v", u.owner, h.Owner, info.Status, status)
	}
}
