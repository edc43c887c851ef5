package testcluster_test

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/testcluster"
)

// fake is a simple in-memory lock service, like one that a user might write for unit tests. It supports
// neither waiting nor forks, and has at most one flaw.
type fake struct {
	flaw flaw

	mu    sync.Mutex
	last  uint64
	holds map[string]sema.Info
}

// fakeUser is one client of a fake. The fake's mu guards its tokens.
type fakeUser struct {
	*fake
	tokens map[string]uint64
}

func newFake(flaw flaw) *fake { return &fake{flaw: flaw, holds: map[string]sema.Info{}} }

func (f *fake) newUser() sema.Service { return &fakeUser{fake: f, tokens: map[string]uint64{}} }

// enter validates a call and locks the fake. The caller must call leave.
func (u *fakeUser) enter(ctx context.Context, name string) (leave func(), err error) {
	if u.flaw != "names are not validated" {
		if err := sema.ValidateName(name); err != nil {
			return nil, err
		}
	}
	if u.flaw != "contexts are ignored" && ctx.Err() != nil {
		return nil, ctx.Err()
	}
	u.mu.Lock()
	return u.mu.Unlock, nil
}

// Acquire implements [sema.Service].
func (u *fakeUser) Acquire(ctx context.Context, name, owner string, timeout time.Duration) (sema.Info, error) {
	if err := u.validate(name, owner, timeout); err != nil {
		return sema.Info{}, err
	}
	leave, err := u.enter(ctx, name)
	if err != nil {
		return sema.Info{}, err
	}
	defer leave()
	key := name
	if u.flaw == "all names share one lock" {
		key = ""
	}
	h, held := u.holds[key]
	late := held && !time.Now().Before(h.ExpiresAt)
	switch {
	case !held, u.flaw == "acquire steals the lock", u.flaw == "expired lock is granted without a reclaim" && late:
	case u.flaw == "locks are reentrant" && h.Owner == owner:
		u.tokens[name] = h.Token
		return h, nil
	case late && u.flaw == "locks never expire":
		h.Status = sema.OwnedBySomeoneElse
		return h, nil
	case late, u.flaw == "locks expire early" && time.Until(h.ExpiresAt) < 50*time.Millisecond:
		if u.flaw != "reclaim does not free the lock" {
			delete(u.holds, key)
		}
		h.Status = sema.ForcedReleased
		if u.flaw == "reclaim omits the old holder" {
			h = sema.Info{Status: h.Status, Name: name}
		}
		return h, nil
	default:
		h.Status = sema.OwnedBySomeoneElse
		if u.flaw == "rejection omits the owner" {
			h.Owner = ""
		}
		return h, nil
	}
	return u.grant(key, name, owner, timeout), nil
}

func (u *fakeUser) validate(name, owner string, timeout time.Duration) error {
	err := sema.Validate(name, owner, timeout)
	switch u.flaw {
	case "names are not validated":
		return sema.Validate("any", owner, timeout)
	case "owners are not validated":
		return sema.Validate(name, "any", timeout)
	case "TTLs are not validated":
		return sema.Validate(name, owner, time.Minute)
	case "long names are rejected":
		if len(name) > 100 {
			return sema.ErrInvalid
		}
	case "long owners are rejected":
		if len(owner) > 100 {
			return sema.ErrInvalid
		}
	case "TTLs must be whole seconds":
		if timeout%time.Second != 0 {
			return sema.ErrInvalid
		}
	case "validation error omits the field":
		if err != nil {
			return sema.ErrInvalid
		}
	}
	return err
}

func (u *fakeUser) grant(key, name, owner string, timeout time.Duration) sema.Info {
	u.last++
	token := u.last
	switch u.flaw {
	case "tokens restart for each name":
		token = 1
	case "tokens decrease":
		token = 1_000_000 - u.last
	}
	now := time.Now().UTC()
	h := sema.Info{Status: sema.Acquired, Name: name, Owner: owner, Timeout: timeout, Token: token,
		CreatedAt: now, UpdatedAt: now, ExpiresAt: now.Add(timeout)}
	if u.flaw == "times are not UTC" {
		h.CreatedAt = h.CreatedAt.In(time.FixedZone("there", 3600))
	}
	u.holds[key] = h
	u.tokens[name] = token
	if u.flaw == "acquire is not stored" {
		delete(u.holds, key)
	}
	return h
}

// Touch implements [sema.Service].
func (u *fakeUser) Touch(ctx context.Context, name string) (sema.Info, error) {
	leave, err := u.enter(ctx, name)
	if err != nil {
		return sema.Info{}, err
	}
	defer leave()
	h, held := u.holds[name]
	mine := held && h.Token == u.tokens[name]
	now := time.Now().UTC()
	switch {
	case u.flaw == "renewal acquires a free lock" && !held:
		return u.grant(name, name, "unknown", time.Minute), nil
	case u.flaw == "any client can renew" && held:
	case u.flaw == "renewal never fails" && !mine:
		return sema.Info{Status: sema.Acquired, Name: name, Token: u.tokens[name]}, nil
	case !mine, u.flaw == "late renewal fails" && now.After(h.ExpiresAt):
		return sema.Info{}, sema.ErrNotHeld
	}
	h.UpdatedAt = now
	h.ExpiresAt = now.Add(h.Timeout)
	switch u.flaw {
	case "renewal shortens the deadline":
		h.ExpiresAt = now.Add(h.Timeout / 2)
	case "renewal is not stored":
		return h, nil
	case "renewal resets CreatedAt":
		h.CreatedAt = now
	}
	u.holds[name] = h
	return h, nil
}

// Release implements [sema.Service].
func (u *fakeUser) Release(ctx context.Context, name string) error {
	leave, err := u.enter(ctx, name)
	if err != nil {
		return err
	}
	defer leave()
	h, held := u.holds[name]
	switch {
	case u.flaw == "any client can release":
	case !held && u.flaw == "release of a free lock fails":
		return sema.ErrNotFound
	case held && h.Token != u.tokens[name] && u.flaw == "release of another client's lock succeeds":
		return nil
	case held && h.Token != u.tokens[name]:
		return sema.ErrNotHeld
	case u.flaw == "release has no effect":
		return nil
	}
	delete(u.holds, name)
	return nil
}

// Get implements [sema.Service].
func (u *fakeUser) Get(ctx context.Context, name string) (sema.Info, error) {
	leave, err := u.enter(ctx, name)
	if err != nil {
		return sema.Info{}, err
	}
	defer leave()
	h, held := u.holds[name]
	switch {
	case !held && u.flaw == "get reports a holder of a free lock":
		return sema.Info{Status: sema.OwnedBySomeoneElse, Name: name, Owner: "unknown"}, nil
	case !held, u.flaw == "get hides expired locks" && time.Now().After(h.ExpiresAt):
		return sema.Info{}, sema.ErrNotFound
	case h.Token != u.tokens[name] && u.flaw != "get always reports ACQUIRED":
		h.Status = sema.OwnedBySomeoneElse
	}
	return h, nil
}

// TestService also works outside a bubble. Only the sections without short TTLs run, because the
// others depend on the speed of the machine.
func TestContractOfAFakeInRealTime(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	testcluster.TestService(t, func(t *testing.T, check testcluster.Check) {
		if section := strings.Split(t.Name(), "/")[1]; !slices.Contains([]string{"acquire", "release", "get"}, section) {
			t.Skip("covered in virtual time")
		}
		check(t, newFake("").newUser)
	})
}

func TestContractOfAFake(t *testing.T) {
	t.Parallel()
	testcluster.TestService(t, func(t *testing.T, check testcluster.Check) {
		synctest.Test(t, func(t *testing.T) { check(t, newFake("").newUser) })
	})
}
