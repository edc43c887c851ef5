package contract

import (
	"errors"
	"time"

	"github.com/semanode/sema"
)

// user is a client in a check, with its own Service. Its must methods make a call and fail the test on
// an unexpected result.
type user struct {
	sema.Service
	s     *fixture
	owner string
}

// hold is a lock that a user was granted.
type hold struct {
	sema.Info
	sent time.Time // just before the acquire or the latest renewal was sent
}

// checkLastedTTL checks that a lock that ended at the given time lasted for its TTL.
func (h hold) checkLastedTTL(s *fixture, ended time.Time) {
	s.Helper()
	if lasted := ended.Sub(h.sent); lasted < h.Timeout-sema.DriftMargin(h.Timeout) {
		s.Errorf("the lock of %s was reclaimed %v after it was last acquired or renewed; its TTL is %v", h.Owner, lasted, h.Timeout)
	}
}

// tryAcquire makes an acquire and accepts any status.
func (u *user) tryAcquire(name string, timeout time.Duration) hold {
	u.s.Helper()
	sent := time.Now()
	info, err := u.Acquire(u.s.ctx, u.s.fullName(name), u.owner, timeout)
	if err != nil {
		u.s.Fatalf("%s: Acquire(%.40q): %v", u.owner, name, err)
	}
	u.trackGrant(info)
	return hold{info, sent}
}

// trackGrant records a granted lock, so that it is released when the check ends.
func (u *user) trackGrant(info sema.Info) {
	if info.Status == sema.Acquired {
		u.s.mu.Lock()
		defer u.s.mu.Unlock()
		u.s.grants = append(u.s.grants, claim{u, info.Name})
	}
}

// mustAcquire acquires a free semaphore.
func (u *user) mustAcquire(name string, timeout time.Duration) hold {
	u.s.Helper()
	h := u.tryAcquire(name, timeout)
	if h.Status != sema.Acquired {
		u.s.Fatalf("%s: Acquire(%.40q) of a free lock = %v; want ACQUIRED", u.owner, name, formatInfo(h.Info))
	}
	u.s.checkGrant(u, name, timeout, h.Info)
	return h
}

// mustResume repeats an acquire with an unknown outcome. If the first call was granted the lock, the second one
// renews it.
func (u *user) mustResume(name string, timeout time.Duration, firstSent time.Time) {
	u.s.Helper()
	h := u.tryAcquire(name, timeout)
	if h.Status != sema.Acquired {
		u.s.Fatalf("%s: repeated Acquire(%.40q) = %v; want ACQUIRED", u.owner, name, formatInfo(h.Info))
	}
	u.s.checkGrantDetails(u, name, timeout, h.Info)
	maxAge := time.Since(firstSent)
	if age := h.UpdatedAt.Sub(h.CreatedAt); age < -tolerance || age > maxAge+tolerance {
		u.s.Errorf("%s: repeated Acquire(%.40q): UpdatedAt is %v after CreatedAt; want 0 to %v", u.owner, name, age, maxAge)
	}
}

// checkGrant checks the response for a lock that has not been renewed yet.
func (s *fixture) checkGrant(u *user, name string, timeout time.Duration, info sema.Info) {
	s.Helper()
	s.checkGrantDetails(u, name, timeout, info)
	if !isNear(info.CreatedAt, info.UpdatedAt) {
		s.Errorf("%s: Acquire(%.40q): CreatedAt is %v and UpdatedAt is %v; want them equal", u.owner, name, info.CreatedAt, info.UpdatedAt)
	}
}

func (s *fixture) checkGrantDetails(u *user, name string, timeout time.Duration, info sema.Info) {
	s.Helper()
	if info.Name != s.fullName(name) || info.Owner != u.owner || info.Timeout != timeout || info.Token == 0 {
		s.Errorf("%s: Acquire(%.40q) with TTL %v returned mismatched details: %v", u.owner, name, timeout, formatInfo(info))
	}
	if off := time.Since(info.CreatedAt).Abs(); off > time.Hour {
		s.Errorf("%s: Acquire(%.40q): CreatedAt is %v, which is %v from now", u.owner, name, info.CreatedAt, off)
	}
	s.checkTimes(u.owner+": Acquire", info)
}

// mustBeRejected checks that an acquire is rejected, and that the response describes the given holder.
func (u *user) mustBeRejected(name string, by hold) {
	u.s.Helper()
	u.checkRejection(name, u.tryAcquire(name, longTTL), by)
}

// rejectedInTime is like mustBeRejected for a lock with a short TTL. It returns false if that lock expired before the
// acquire arrived, which proves nothing.
func (u *user) rejectedInTime(name string, by hold) bool {
	u.s.Helper()
	h := u.tryAcquire(name, longTTL)
	if h.Status == sema.ForcedReleased && time.Since(by.sent) > by.Timeout {
		return false
	}
	u.checkRejection(name, h, by)
	return true
}

func (u *user) checkRejection(name string, h, by hold) {
	u.s.Helper()
	if h.Status != sema.OwnedBySomeoneElse {
		u.s.Fatalf("%s: Acquire(%.40q), held by %s, = %v; want OWNED_BY_SOMEONE_ELSE", u.owner, name, by.Owner, formatInfo(h.Info))
	}
	u.s.checkSameLock("the refusal", h.Info, by)
}

// mustReclaim polls with acquires until one reclaims the lock, and checks that this does not happen before
// its TTL has passed.
func (u *user) mustReclaim(name string, overdue hold) {
	u.s.Helper()
	u.s.eventually("the lock to expire", func() error {
		h := u.tryAcquire(name, longTTL)
		switch h.Status {
		case sema.OwnedBySomeoneElse:
			return errors.New(formatInfo(h.Info))
		case sema.ForcedReleased:
			overdue.checkLastedTTL(u.s, time.Now())
			u.s.checkSameLock("the forced release", h.Info, overdue)
		default:
			u.s.Fatalf("%s: Acquire of the expired lock of %s = %v; want FORCED_RELEASED", u.owner, overdue.Owner, formatInfo(h.Info))
		}
		return nil
	})
}

// mustRenew renews a lock and checks the response.
func (u *user) mustRenew(name string, h hold) hold {
	u.s.Helper()
	sent := time.Now()
	info, err := u.Touch(u.s.ctx, u.s.fullName(name))
	if err != nil {
		u.s.Fatalf("%s: Touch(%.40q): %v", u.owner, name, err)
	}
	if info.Status != sema.Acquired || info.Name != h.Name || info.Owner != h.Owner || info.Timeout != h.Timeout || info.Token != h.Token {
		u.s.Errorf("%s: Touch of the lock %v\nreturned %v", u.owner, formatInfo(h.Info), formatInfo(info))
	}
	if !isNear(info.CreatedAt, h.CreatedAt) {
		u.s.Errorf("%s: Touch(%.40q) changed CreatedAt from %v to %v", u.owner, name, h.CreatedAt, info.CreatedAt)
	}
	if info.UpdatedAt.Before(h.UpdatedAt.Add(-tolerance)) || info.ExpiresAt.Before(h.ExpiresAt.Add(-tolerance)) {
		u.s.Errorf("%s: Touch(%.40q) moved the timestamps backward\nfrom %v\nto   %v", u.owner, name, formatInfo(h.Info), formatInfo(info))
	}
	u.s.checkTimes(u.owner+": Touch", info)
	return hold{info, sent}
}

// mustFailRenew checks that a renewal fails because the user does not hold the lock.
func (u *user) mustFailRenew(name string) {
	u.s.Helper()
	if info, err := u.Touch(u.s.ctx, u.s.fullName(name)); !errors.Is(err, sema.ErrNotHeld) {
		u.s.Errorf("%s: Touch(%.40q) without holding it = %v, error %v; want sema.ErrNotHeld", u.owner, name, formatInfo(info), err)
	}
}

// mustRelease releases the user's own lock, or a free semaphore.
func (u *user) mustRelease(name string) {
	u.s.Helper()
	if err := u.Release(u.s.ctx, u.s.fullName(name)); err != nil {
		u.s.Fatalf("%s: Release(%.40q): %v", u.owner, name, err)
	}
}

// mustFailRelease checks that a release fails because another user holds the lock.
func (u *user) mustFailRelease(name string) {
	u.s.Helper()
	if err := u.Release(u.s.ctx, u.s.fullName(name)); !errors.Is(err, sema.ErrNotHeld) {
		u.s.Errorf("%s: Release(%.40q) of another client's lock: error %v; want sema.ErrNotHeld", u.owner, name, err)
	}
}

// mustGet checks the response to a Get. The status is Acquired for the user's own lock, and
// OwnedBySomeoneElse otherwise.
func (u *user) mustGet(name string, status sema.Status, h hold) {
	u.s.Helper()
	info, err := u.Get(u.s.ctx, u.s.fullName(name))
	if err != nil {
		u.s.Fatalf("%s holds %.40q, but Get by %s failed: %v", h.Owner, name, u.owner, err)
	}
	u.s.checkSameLock("get", info, h)
	if info.Status != status {
		u.s.Errorf("%s: Get of the lock of %s: status %v; want %v", u.owner, h.Owner, info.Status, status)
	}
}
