package testcluster

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/semanode/sema"
)

// scene is the fixture of one check: a private prefix for lock names, and two users.
type scene struct {
	testing.TB
	ctx        context.Context // done when the check returns or times out
	open       func() sema.Service
	prefix     string
	alice, bob *user

	running sync.WaitGroup // goroutines that the check started
	mu      sync.Mutex
	taken   []claim
}

// claim is a lock to release when the check ends.
type claim struct {
	by   *user
	name string
}

const (
	// longest is the time limit of a check.
	longest = 5 * time.Minute
	// long is the TTL of locks that outlast the check.
	long = 10 * time.Minute
	// short is the TTL of locks that expire during the check.
	short = 3 * sema.MinTimeout
	// near is the tolerance for comparing timestamps. The wall clock and cluster time do not run at
	// exactly the same rate.
	near = 100 * time.Millisecond
	// pause is the polling interval, and how long a change may take to become visible.
	pause = 20 * time.Millisecond
)

// runCheck runs a check in a new fixture, and cleans up after it.
func runCheck(tb testing.TB, open func() sema.Service, story func(*scene)) {
	ctx, cancel := context.WithTimeout(tb.Context(), longest)
	s := &scene{TB: tb, ctx: ctx, open: open, prefix: fmt.Sprintf("contract/%016x/", rand.Uint64())}
	defer func() { // also runs after FailNow
		cancel()
		s.running.Wait()
		s.releaseAll()
	}()
	s.alice, s.bob = s.user("alice"), s.user("bob")
	story(s)
}

// releaseAll releases every lock that the check acquired, because the Service may outlive the test.
func (s *scene) releaseAll() {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(s.ctx), 10*time.Second)
	defer cancel()
	for _, c := range s.taken {
		_ = c.by.Service.Release(ctx, c.name)
	}
}

// user returns a user with a newly opened Service.
func (s *scene) user(owner string) *user { return s.userOf(s.open(), owner) }

func (s *scene) userOf(svc sema.Service, owner string) *user {
	return &user{Service: svc, s: s, owner: owner}
}

// users returns n new users.
func (s *scene) users(n int) []*user {
	all := make([]*user, n)
	for i := range all {
		all[i] = s.user(fmt.Sprintf("user %d", i+1))
	}
	return all
}

// full adds the check's prefix to a name.
func (s *scene) full(name string) string { return s.prefix + name }

// start runs part of a check in a goroutine. part must return when s.ctx is done, and must not call
// FailNow.
func (s *scene) start(part func()) { s.running.Go(part) }

// pass sleeps for d.
func (s *scene) pass(d time.Duration) {
	s.Helper()
	select {
	case <-time.After(d):
	case <-s.ctx.Done():
		s.Fatalf("the check took longer than %v", longest)
	}
}

// eventually polls a condition that a Service need not meet immediately.
func (s *scene) eventually(what string, look func() error) {
	s.Helper()
	const limit = 10 * time.Second
	began := time.Now()
	for {
		err := look()
		if err == nil {
			return
		}
		if time.Since(began) > limit {
			s.Fatalf("timed out after %v waiting for %q: %v", limit, what, err)
		}
		s.pass(pause)
	}
}

// await returns the next value from a channel, and fails the test if none arrives in time.
func await[T any](s *scene, what string, from <-chan T) T {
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

// free checks that a semaphore has no holder.
func (s *scene) free(name string) {
	s.Helper()
	if info, err := s.bob.Get(s.ctx, s.full(name)); !errors.Is(err, sema.ErrNotFound) {
		s.Errorf("Get(%.40q) of a free lock = %v, error %v; want sema.ErrNotFound", name, show(info), err)
	}
}

// stands checks that Get returns the lock unchanged.
func (s *scene) stands(name string, h hold) {
	s.Helper()
	info, err := s.bob.Get(s.ctx, s.full(name))
	if err != nil {
		s.Fatalf("%s holds %.40q, but Get failed: %v", h.Owner, name, err)
	}
	s.same("get", info, h)
}

// same checks that info describes the lock h.
func (s *scene) same(who string, info sema.Info, h hold) {
	s.Helper()
	switch {
	case info.Name != h.Name, info.Owner != h.Owner, info.Timeout != h.Timeout, info.Token != h.Token,
		!isNear(info.CreatedAt, h.CreatedAt), !isNear(info.UpdatedAt, h.UpdatedAt), !isNear(info.ExpiresAt, h.ExpiresAt):
		s.Errorf("%s returned %v\nwant the lock %v", who, show(info), show(h.Info))
	}
	s.inUTC(who, info)
}

// inUTC checks that the timestamps in info are in UTC and consistent with its TTL.
func (s *scene) inUTC(who string, info sema.Info) {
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

func isNear(a, b time.Time) bool { return a.Sub(b).Abs() <= near }

// show formats info on one line.
func show(info sema.Info) string {
	const clock = "15:04:05.000"
	return fmt.Sprintf("{%v %.40q owner %.40q timeout %v token %d created %s updated %s expires %s waiting %d}",
		info.Status, info.Name, info.Owner, info.Timeout, info.Token, info.CreatedAt.Format(clock),
		info.UpdatedAt.Format(clock), info.ExpiresAt.Format(clock), info.Waiting)
}
