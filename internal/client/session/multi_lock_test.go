package session_test

import (
	"errors"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/client/session"
	"github.com/semanode/sema/internal/testkit/fakenode"
)

var withPool = sema.Terms{Also: sema.NewParts(sema.Part{Name: "pool", Permits: 4})}

func TestAnyNameRefersToMultiLock(t *testing.T) {
	withSession(t, func(t *testing.T, node *fakenode.Node, s *session.Session) {
		mustAcquire(t, s.WithTerms(sema.Terms{Permits: 4}), "pool")
		svc := s.WithTerms(withPool)
		older := mustAcquire(t, svc, "a")
		newer := mustAcquire(t, svc, "b")
		for _, want := range []sema.Info{newer, older} {
			if info, err := svc.Touch(t.Context(), "pool"); err != nil || info.Token != want.Token {
				t.Errorf("Touch = %+v, %v; want token %d", info, err, want.Token)
			}
			if info, err := svc.Get(t.Context(), "pool"); err != nil || info.Token != want.Token || info.Status != sema.Acquired {
				t.Errorf("Get = %+v, %v; want the own lock %d", info, err, want.Token)
			}
			if err := svc.Release(t.Context(), "pool"); err != nil || node.Holder(want.Name).Token != 0 {
				t.Errorf("Release = %v; %s is held by %+v", err, want.Name, node.Holder(want.Name))
			}
		}
		sent := len(node.Requests())
		for _, name := range []string{"a", "b", "pool"} {
			if _, err := svc.Touch(t.Context(), name); !errors.Is(err, sema.ErrNotHeld) {
				t.Errorf("Touch(%s) after the release: %v", name, err)
			}
		}
		if _, err := svc.Acquire(t.Context(), "pool", "me", timeout); !errors.Is(err, sema.ErrInvalid) || len(node.Requests()) != sent {
			t.Errorf("Acquire of a repeated name: %v; %d needless requests", err, len(node.Requests())-sent)
		}
	})
}

func TestAnyNameUndoesMultiLockWithUnknownOutcome(t *testing.T) {
	withSession(t, func(t *testing.T, node *fakenode.Node, s *session.Session) {
		svc := s.WithTerms(withPool)
		loseResponses(node, 1)
		if _, err := svc.Acquire(t.Context(), "a", "me", timeout); !errors.Is(err, sema.ErrOutcomeUnknown) {
			t.Fatal(err)
		}
		if err := svc.Release(t.Context(), "pool"); err != nil || node.Holder("a").Token != 0 {
			t.Errorf("Release = %v; holder: %+v", err, node.Holder("a"))
		}
	})
}

func TestReleaseAfterCutoff(t *testing.T) {
	withSession(t, func(t *testing.T, node *fakenode.Node, s *session.Session) {
		mustAcquire(t, s, "a")
		node.RevokeHolder("a", 0)
		if _, err := s.Touch(t.Context(), "a"); !errors.Is(err, sema.ErrRevoked) {
			t.Errorf("Touch: got %v, want ErrRevoked", err)
		}
		if wasHeld, err := s.End(t.Context(), "a"); !wasHeld || err != nil || node.Holder("a").Token != 0 {
			t.Errorf("End = %v, %v; holder: %+v", wasHeld, err, node.Holder("a"))
		}
	})
}

// A new attempt would be blocked by the session's own lock.
func TestResumedAcquireIsUndoneAfterCutoff(t *testing.T) {
	withSession(t, func(t *testing.T, node *fakenode.Node, s *session.Session) {
		svc := s.WithTerms(sema.Terms{AtMost: time.Second})
		loseResponses(node, 1)
		if _, err := svc.Acquire(t.Context(), "a", "me", timeout); !errors.Is(err, sema.ErrOutcomeUnknown) {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Second)
		_, err := svc.Acquire(t.Context(), "a", "me", timeout)
		if !errors.Is(err, sema.ErrMaxHoldTime) || errors.Is(err, sema.ErrOutcomeUnknown) || node.Holder("a").Token != 0 {
			t.Errorf("Acquire: %v; holder: %+v", err, node.Holder("a"))
		}
	})
}
