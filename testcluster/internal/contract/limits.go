package contract

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/semanode/sema"
)

// limitChecks test values on both sides of the limits for names, owners and TTLs.

var limitChecks = []Check{
	{"names within the limits are accepted", func(s *fixture) {
		s.checkAccepted("a", "alice", longTTL) // another user of the Service may hold this name
		s.checkRoundTrip(s.padded("x", sema.MaxNameBytes), "alice", longTTL)
		s.checkRoundTrip(s.padded("é", sema.MaxNameBytes), "alice", longTTL)
		s.checkRoundTrip(s.fullName(" / \\ \" ' % ? # \u00a0 \u200b \U0001f512 "), "alice", longTTL)
	}},
	{"names outside the limits are rejected", func(s *fixture) {
		for what, name := range s.invalidStrings(sema.MaxNameBytes) {
			s.checkInvalidAcquire("name", what, name, "alice", longTTL)
			s.checkInvalidName(what, name)
		}
	}},
	{"owners within the limits are accepted", func(s *fixture) {
		s.checkRoundTrip(s.fullName("short"), "a", longTTL)
		s.checkRoundTrip(s.fullName("long"), strings.Repeat("x", sema.MaxOwnerBytes), longTTL)
		s.checkRoundTrip(s.fullName("wide"), strings.Repeat("é", sema.MaxOwnerBytes/2), longTTL)
		s.checkRoundTrip(s.fullName("odd"), " \\ \" ' % \u200b \U0001f512 ", longTTL)
	}},
	{"owners outside the limits are rejected", func(s *fixture) {
		for what, owner := range s.invalidStrings(sema.MaxOwnerBytes) {
			s.checkInvalidAcquire("owner", what, s.fullName("a"), owner, longTTL)
		}
		s.checkFree("a")
	}},
	{"timeouts within the limits are accepted", func(s *fixture) {
		s.checkRoundTrip(s.fullName("short"), "alice", sema.MinTimeout)
		s.checkRoundTrip(s.fullName("long"), "alice", sema.MaxTimeout)
		s.checkRoundTrip(s.fullName("odd"), "alice", sema.MinTimeout+time.Nanosecond)
	}},
	{"timeouts outside the limits are rejected", func(s *fixture) {
		for what, timeout := range map[string]time.Duration{
			"none": 0, "a negative value": -time.Second, "a value just below the minimum": sema.MinTimeout - time.Nanosecond,
			"a value just above the maximum": sema.MaxTimeout + time.Nanosecond,
			"the largest duration":           1<<63 - 1, "the smallest duration": -1 << 63,
		} {
			s.checkInvalidAcquire("timeout", what, s.fullName("a"), "alice", timeout)
		}
		s.checkFree("a")
	}},
	{"a rejected request leaves the lock unchanged", func(s *fixture) {
		h := s.alice.mustAcquire("a", longTTL)
		s.checkInvalidAcquire("owner", "none", s.fullName("a"), "", longTTL)
		s.checkInvalidAcquire("timeout", "none", s.fullName("a"), "bob", 0)
		s.checkUnchanged("a", h)
		s.alice.mustRenew("a", h)
		s.alice.mustRelease("a")
		s.checkFree("a")
	}},
}

// padded returns a name of exactly the given size that ends in repetitions of with.
func (s *fixture) padded(with string, bytes int) string {
	name := s.prefix
	name += strings.Repeat(with, (bytes-len(name))/len(with))
	return name + strings.Repeat("x", bytes-len(name))
}

// invalidStrings returns strings that are barely invalid as names or owners, by description.
func (s *fixture) invalidStrings(most int) map[string]string {
	return map[string]string{
		"an empty string":                      "",
		"a string one byte too long":           s.padded("x", most+1),
		"a string one character too long":      s.padded("é", most+2),
		"a string of one megabyte":             s.padded("x", 1<<20),
		"a string with a line feed":            s.prefix + "a\nb",
		"a string with a NUL byte":             s.prefix + "a\x00b",
		"a string with a DEL character":        s.prefix + "a\x7fb",
		"a string with a C1 control character": s.prefix + "a\u0085b",
		"invalid UTF-8":                        s.prefix + "a\xff",
		"a truncated UTF-8 sequence":           s.prefix + "a\xc3",
		"a surrogate encoded in UTF-8":         s.prefix + "a\xed\xa0\x80",
		"an overlong UTF-8 encoding":           s.prefix + "a\xc0\xaf",
		"a string that starts with a tab":      "\t" + s.prefix,
	}
}

// checkAccepted checks that an acquire's arguments are accepted, whether or not the semaphore is free.
func (s *fixture) checkAccepted(name, owner string, timeout time.Duration) {
	s.Helper()
	info, err := s.alice.Acquire(s.ctx, name, owner, timeout)
	s.alice.trackGrant(info)
	if err != nil || !info.Status.Valid() {
		s.Errorf("acquire with a %d-byte name, a %d-byte owner and TTL %v = %v, error %v; want it accepted",
			len(name), len(owner), timeout, formatInfo(info), err)
	}
}

// checkRoundTrip checks that an acquire's arguments are accepted and returned unchanged.
func (s *fixture) checkRoundTrip(name, owner string, timeout time.Duration) {
	s.Helper()
	u := s.userOf(s.alice.Service, owner)
	rest, _ := strings.CutPrefix(name, s.prefix)
	h := u.mustAcquire(rest, timeout)
	s.checkUnchanged(rest, h)
	s.bob.mustBeRejected(rest, h)
	u.mustRenew(rest, h)
	u.mustRelease(rest)
	s.checkFree(rest)
}

// checkInvalidAcquire checks that an acquire is rejected because the given field is invalid.
func (s *fixture) checkInvalidAcquire(field, what, name, owner string, timeout time.Duration) {
	s.Helper()
	info, err := s.bob.Acquire(s.ctx, name, owner, timeout)
	s.bob.trackGrant(info)
	s.checkInvalidError("acquire", field, what, err)
	if w, ok := s.bob.Service.(sema.Waiter); ok {
		ctx, cancel := context.WithTimeout(s.ctx, shortTTL)
		defer cancel()
		info, err := w.AcquireWait(ctx, name, owner, timeout, nil)
		s.bob.trackGrant(info)
		s.checkInvalidError("acquire and wait", field, what, err)
	}
}

// checkInvalidName checks that Touch, Release and Get reject an invalid name.
func (s *fixture) checkInvalidName(what, name string) {
	s.Helper()
	_, err := s.bob.Touch(s.ctx, name)
	s.checkInvalidError("touch", "name", what, err)
	s.checkInvalidError("release", "name", what, s.bob.Release(s.ctx, name))
	_, err = s.bob.Get(s.ctx, name)
	s.checkInvalidError("get", "name", what, err)
}

func (s *fixture) checkInvalidError(verb, field, what string, err error) {
	s.Helper()
	invalid, ok := errors.AsType[*sema.InvalidError](err)
	switch {
	case !errors.Is(err, sema.ErrInvalid):
		s.Errorf("%s with %s as the %s: error %v; want sema.ErrInvalid", verb, what, field, err)
	case !ok || invalid.Field != field:
		s.Errorf("%s with %s as the %s: error %v; want a sema.InvalidError for the field %q", verb, what, field, err, field)
	}
}
