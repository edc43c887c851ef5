package testcluster

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/semanode/sema"
)

// limitChecks test values on both sides of the limits for names, owners and TTLs.

var limitChecks = []check{
	{"names within the limits are accepted", func(s *scene) {
		s.accepts("a", "alice", long) // another user of the Service may hold this name
		s.holds(s.padded("x", sema.MaxNameBytes), "alice", long)
		s.holds(s.padded("é", sema.MaxNameBytes), "alice", long)
		s.holds(s.full(" / \\ \" ' % ? # \u00a0 \u200b \U0001f512 "), "alice", long)
	}},
	{"names outside the limits are rejected", func(s *scene) {
		for what, name := range s.badTexts(sema.MaxNameBytes) {
			s.refuses("name", what, name, "alice", long)
			s.refusesName(what, name)
		}
	}},
	{"owners within the limits are accepted", func(s *scene) {
		s.holds(s.full("short"), "a", long)
		s.holds(s.full("long"), strings.Repeat("x", sema.MaxOwnerBytes), long)
		s.holds(s.full("wide"), strings.Repeat("é", sema.MaxOwnerBytes/2), long)
		s.holds(s.full("odd"), " \\ \" ' % \u200b \U0001f512 ", long)
	}},
	{"owners outside the limits are rejected", func(s *scene) {
		for what, owner := range s.badTexts(sema.MaxOwnerBytes) {
			s.refuses("owner", what, s.full("a"), owner, long)
		}
		s.free("a")
	}},
	{"timeouts within the limits are accepted", func(s *scene) {
		s.holds(s.full("short"), "alice", sema.MinTimeout)
		s.holds(s.full("long"), "alice", sema.MaxTimeout)
		s.holds(s.full("odd"), "alice", sema.MinTimeout+time.Nanosecond)
	}},
	{"timeouts outside the limits are rejected", func(s *scene) {
		for what, timeout := range map[string]time.Duration{
			"none": 0, "a negative value": -time.Second, "a value just below the minimum": sema.MinTimeout - time.Nanosecond,
			"a value just above the maximum": sema.MaxTimeout + time.Nanosecond, "the largest duration": 1<<63 - 1, "the smallest duration": -1 << 63,
		} {
			s.refuses("timeout", what, s.full("a"), "alice", timeout)
		}
		s.free("a")
	}},
	{"a rejected request leaves the lock unchanged", func(s *scene) {
		h := s.alice.takes("a", long)
		s.refuses("owner", "none", s.full("a"), "", long)
		s.refuses("timeout", "none", s.full("a"), "bob", 0)
		s.stands("a", h)
		s.alice.touches("a", h)
		s.alice.releases("a")
		s.free("a")
	}},
}

// padded returns a name of exactly the given size that ends in repetitions of with.
func (s *scene) padded(with string, bytes int) string {
	name := s.prefix
	name += strings.Repeat(with, (bytes-len(name))/len(with))
	return name + strings.Repeat("x", bytes-len(name))
}

// badTexts returns strings that are barely invalid as names or owners, by description.
func (s *scene) badTexts(most int) map[string]string {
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

// accepts checks that an acquire's arguments are accepted, whether or not the semaphore is free.
func (s *scene) accepts(name, owner string, timeout time.Duration) {
	s.Helper()
	info, err := s.alice.Acquire(s.ctx, name, owner, timeout)
	s.alice.noteTaken(info)
	if err != nil || !info.Status.Valid() {
		s.Errorf("acquire with a %d-byte name, a %d-byte owner and TTL %v = %v, error %v; want it accepted",
			len(name), len(owner), timeout, show(info), err)
	}
}

// holds checks that an acquire's arguments are accepted and returned unchanged.
func (s *scene) holds(name, owner string, timeout time.Duration) {
	s.Helper()
	u := s.userOf(s.alice.Service, owner)
	rest, _ := strings.CutPrefix(name, s.prefix)
	h := u.takes(rest, timeout)
	s.stands(rest, h)
	s.bob.isRefused(rest, h)
	u.touches(rest, h)
	u.releases(rest)
	s.free(rest)
}

// refuses checks that an acquire is rejected because the given field is invalid.
func (s *scene) refuses(field, what, name, owner string, timeout time.Duration) {
	s.Helper()
	info, err := s.bob.Acquire(s.ctx, name, owner, timeout)
	s.bob.noteTaken(info)
	s.isInvalid("acquire", field, what, err)
	if w, ok := s.bob.Service.(sema.Waiter); ok {
		ctx, cancel := context.WithTimeout(s.ctx, short)
		defer cancel()
		info, err := w.AcquireWait(ctx, name, owner, timeout, nil)
		s.bob.noteTaken(info)
		s.isInvalid("acquire and wait", field, what, err)
	}
}

// refusesName checks that Touch, Release and Get reject an invalid name.
func (s *scene) refusesName(what, name string) {
	s.Helper()
	_, err := s.bob.Touch(s.ctx, name)
	s.isInvalid("touch", "name", what, err)
	s.isInvalid("release", "name", what, s.bob.Release(s.ctx, name))
	_, err = s.bob.Get(s.ctx, name)
	s.isInvalid("get", "name", what, err)
}

func (s *scene) isInvalid(verb, field, what string, err error) {
	s.Helper()
	var invalid *sema.InvalidError
	ok := errors.As(err, &invalid)
	switch {
	case !errors.Is(err, sema.ErrInvalid):
		s.Errorf("%s with %s as the %s: error %v; want sema.ErrInvalid", verb, what, field, err)
	case !ok || invalid.Field != field:
		s.Errorf("%s with %s as the %s: error %v; want a sema.InvalidError for the field %q", verb, what, field, err, field)
	}
}
