package sema_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/semanode/sema"
)

// script is a fake Service whose responses a test chooses. It records each call with the time since the
// start, such as "10s touch". Calls for which the test sets no function succeed.
type script struct {
	acquire func(nth int) (sema.Info, error)         // Acquired if nil
	touch   func(ctx context.Context, nth int) error // nth counts from 1
	release func(ctx context.Context, nth int) error //
	start   time.Time

	mu     sync.Mutex
	token  uint64 // of the last acquire; tests may overwrite it
	count  map[string]int
	events []string
}

func newScript() *script { return &script{start: time.Now(), count: map[string]int{}} }

// record logs an event with the time since the start, and returns how often that event has happened.
func (s *script) record(what string) (nth int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.events = append(s.events, fmt.Sprintf("%v %s", time.Since(s.start), what))
	s.count[what]++
	return s.count[what]
}

// expect compares all recorded events with want.
func (s *script) expect(t *testing.T, want ...string) {
	t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	if got := strings.Join(s.events, "\n"); got != strings.Join(want, "\n") {
		t.Errorf("got events\n\n%s\n\nwant\n\n%s\n", got, strings.Join(want, "\n"))
	}
}

func (s *script) Acquire(_ context.Context, name, owner string, timeout time.Duration) (sema.Info, error) {
	nth := s.record("acquire")
	info := sema.Info{Status: sema.Acquired}
	var err error
	if s.acquire != nil {
		info, err = s.acquire(nth)
	}
	info.Name = name
	info.Timeout = timeout
	info.Token = uint64(nth)
	s.mu.Lock()
	s.token = info.Token
	s.mu.Unlock()
	if info.Owner == "" {
		info.Owner = owner
	}
	return info, err
}

func (s *script) Touch(ctx context.Context, name string) (sema.Info, error) {
	nth := s.record("touch")
	s.mu.Lock()
	info := sema.Info{Status: sema.Acquired, Name: name, Token: s.token}
	s.mu.Unlock()
	if s.touch == nil {
		return info, nil
	}
	return info, s.touch(ctx, nth)
}

func (s *script) Release(ctx context.Context, name string) error {
	nth := s.record("release")
	if s.release == nil {
		return nil
	}
	return s.release(ctx, nth)
}

func (s *script) Get(context.Context, string) (sema.Info, error) {
	return sema.Info{}, sema.ErrNotFound
}
