package contract

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/lib/wakeup"
)

// fixture is the environment of one check: a private prefix for lock names, and two users.
type fixture struct {
	testing.TB
	ctx        context.Context // done when the check returns or times out
	open       func() sema.Service
	prefix     string
	alice, bob *user

	running sync.WaitGroup // goroutines that the check started
	mu      sync.Mutex
	grants  []claim
}

// claim is a lock to release when the check ends.
type claim struct {
	by   *user
	name string
}

const (
	// checkTimeout is the time limit of a check.
	checkTimeout = 5 * time.Minute
	// longTTL is the TTL of locks that outlast the check.
	longTTL = 10 * time.Minute
	// shortTTL is the TTL of locks that expire during the check.
	shortTTL = 3 * sema.MinTimeout
	// tolerance is the tolerance for comparing timestamps. The wall clock and cluster time do not run at
	// exactly the same rate.
	tolerance = 100 * time.Millisecond
	// pollInterval is the polling interval, and how long a change may take to become visible.
	pollInterval = 20 * time.Millisecond
)

// Run runs the check in a new fixture, and cleans up after it.
func (c Check) Run(tb testing.TB, open func() sema.Service) {
	ctx, cancel := context.WithTimeout(tb.Context(), checkTimeout)
	s := &fixture{TB: tb, ctx: ctx, open: open, prefix: fmt.Sprintf("contract/%016x/", rand.Uint64())}
	defer func() { // also runs after FailNow
		cancel()
		s.running.Wait()
		s.releaseAll()
	}()
	s.alice, s.bob = s.user("alice"), s.user("bob")
	c.run(s)
}

// releaseAll releases every lock that the check acquired, because the Service may outlive the test.
func (s *fixture) releaseAll() {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(s.ctx), 10*time.Second)
	defer cancel()
	for _, c := range s.grants {
		_ = c.by.Service.Release(ctx, c.name)
	}
}

// user returns a user with a newly opened Service.
func (s *fixture) user(owner string) *user { return s.userOf(s.open(), owner) }

func (s *fixture) userOf(svc sema.Service, owner string) *user {
	return &user{Service: svc, s: s, owner: owner}
}

func (s *fixture) users(n int) []*user {
	all := make([]*user, n)
	for i := range all {
		all[i] = s.user(fmt.Sprintf("user %d", i+1))
	}
	return all
}

// fullName adds the check's prefix to a name.
func (s *fixture) fullName(name string) string { return s.prefix + name }

// start runs part of a check in a goroutine. part must return when s.ctx is done, and must not call
// FailNow.
func (s *fixture) start(part func()) { s.running.Go(part) }

// sleep waits for d, and fails the test if the check times out first.
func (s *fixture) sleep(d time.Duration) {
	s.Helper()
	if !wakeup.Sleep(s.ctx, d) {
		s.Fatalf("the check took longer than %v", checkTimeout)
	}
}

// eventually polls a condition that a Service need not meet immediately.
func (s *fixture) eventually(what string, condition func() error) {
	s.Helper()
	const limit = 10 * time.Second
	began := time.Now()
	for {
		err := condition()
		if err == nil {
			return
		}
		if time.Since(began) > limit {
			s.Fatalf("timed out after %v waiting for %q: %v", limit, what, err)
		}
		s.sleep(pollInterval)
	}
}

// repeatIfLate runs a check whose calls must arrive within the TTL of a lock. If they were too late, it runs the check
// again with another name and a longer TTL, and fails the test after the third run.
func (s *fixture) repeatIfLate(ttl time.Duration, check func(name string, ttl time.Duration) (inTime bool)) {
	s.Helper()
	ttls := []time.Duration{ttl, 4 * ttl, 16 * ttl}
	for run, ttl := range ttls {
		if check(fmt.Sprint(run), ttl) {
			return
		}
	}
	s.Fatalf("inconclusive check: locks with the TTLs %v expired before they could be checked: "+
		"use an idle machine, or run the checks in a synctest bubble", ttls)
}

// await returns the next value from a channel, and fails the test if none arrives in time.
func await[T any](s *fixture, what string, from <-chan T) T {
	s.Helper()
	const limit = 30 * time.Second
	select {
	case v := <-from:
		return v
	case <-time.After(limit):
		s.Fatalf("timed out after %v waiting for %q", limit, what)
	}
	panic("not reached")
}

// checkFree checks that a semaphore has no holder.
func (s *fixture) checkFree(name string) {
	s.Helper()
	if info, err := s.bob.Get(s.ctx, s.fullName(name)); !errors.Is(err, sema.ErrNotFound) {
		s.Errorf("Get(%.40q) of a free lock = %v, error %v; want sema.ErrNotFound", name, formatInfo(info), err)
	}
}

// checkUnchanged checks that Get returns the lock unchanged.
func (s *fixture) checkUnchanged(name string, h hold) {
	s.Helper()
	info, err := s.bob.Get(s.ctx, s.fullName(name))
	if err != nil {
		s.Fatalf("%s holds %.40q, but Get failed: %v", h.Owner, name, err)
	}
	s.checkSameLock("get", info, h)
}

// checkSameLock checks that info describes the lock h.
func (s *fixture) checkSameLock(who string, info sema.Info, h hold) {
	s.Helper()
	switch {
	case info.Name != h.Name, info.Owner != h.Owner, info.Timeout != h.Timeout, info.Token != h.Token,
		!isNear(info.CreatedAt, h.CreatedAt), !isNear(info.UpdatedAt, h.UpdatedAt), !isNear(info.ExpiresAt, h.ExpiresAt):
		s.Errorf("%s returned %v\nwant the lock %v", who, formatInfo(info), formatInfo(h.Info))
	}
	s.checkTimes(who, info)
}

// checkTimes checks that the timestamps in info are in UTC and consistent with its TTL.
func (s *fixture) checkTimes(who string, info sema.Info) {
	s.Helper()
	for what, t := range map[string]time.Time{"CreatedAt": info.CreatedAt, "UpdatedAt": info.UpdatedAt, "ExpiresAt": info.ExpiresAt} {
		if t.IsZero() || t.Location() != time.UTC {
			s.Errorf("%s: %s is %v; want a time in UTC", who, what, t)
		}
	}
	if !isNear(info.UpdatedAt.Add(info.Timeout), info.ExpiresAt) {
		s.Errorf("%s: UpdatedAt %v plus Timeout %v does not equal ExpiresAt %v", who, info.UpdatedAt, info.Timeout, info.ExpiresAt)
	}
}

func isNear(a, b time.Time) bool { return a.Sub(b).Abs() <= tolerance }

func formatInfo(info sema.Info) string {
	const clock = "15:04:05.000"
	return fmt.Sprintf("{%v %.40q owner %.40q timeout %v token %d created %s updated %s expires %s waiting %d}",
		info.Status, info.Name, info.Owner, info.Timeout, info.Token, info.CreatedAt.Format(clock),
		info.UpdatedAt.Format(clock), info.ExpiresAt.Format(clock), info.Waiting)
}
