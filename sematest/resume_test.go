package sematest_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/sematest"
)

// resumeTwice detaches the lock "job", and resumes it in two other clients.
func resumeTwice(t *testing.T, locks *sematest.Fake) (steps [2]*client.Lock) {
	t.Helper()
	first, err := locks.TryLock(t.Context(), "job", client.LockOptions{})
	if err != nil {
		t.Fatal(err)
	}
	if err := first.Detach(t.Context()); err != nil {
		t.Fatal(err)
	}
	for i := range steps {
		if steps[i], err = locks.NewClient().Resume(t.Context(), "job", first.Token(), client.ResumeOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	return steps
}

func TestAdvanceRenewsLockUntilLastStepDetaches(t *testing.T) {
	locks := sematest.New(t)
	steps := resumeTwice(t, locks)
	for i, want := range []error{sema.ErrHeld, nil} {
		if err := steps[i].Detach(t.Context()); err != nil {
			t.Fatal(err)
		}
		locks.Advance(time.Hour)
		if _, err := locks.TryLock(t.Context(), "job", client.LockOptions{}); !errors.Is(err, want) {
			t.Errorf("after step %d: got %v, want %v", i, err, want)
		}
	}
}

func TestEveryResumerIsNotified(t *testing.T) {
	for want, end := range map[error]func(*sematest.Fake){
		sema.ErrLost:    func(locks *sematest.Fake) { locks.Lose("job") },
		sema.ErrRevoked: func(locks *sematest.Fake) { locks.RevokeHolder("job", time.Minute) },
	} {
		locks := sematest.New(t)
		steps := resumeTwice(t, locks)
		end(locks)
		for i, step := range steps {
			if cause := context.Cause(step.Context()); !errors.Is(cause, want) {
				t.Errorf("step %d: got %v, want %v", i, cause, want)
			}
		}
	}
}

func TestClockTokensKeepOldTokenFromResuming(t *testing.T) {
	old := sematest.New(t)
	token := resumeTwice(t, old)[0].Token()
	recreated := sematest.New(t)
	recreated.EnableClockTokens()
	resumeTwice(t, recreated)
	if _, err := recreated.Resume(t.Context(), "job", token, client.ResumeOptions{}); !errors.Is(err, sema.ErrLost) {
		t.Errorf("got %v, want ErrLost", err)
	}
}
