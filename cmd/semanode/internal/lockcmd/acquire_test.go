package lockcmd

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cmd/semanode/internal/connect"
)

// silentService is a service whose acquires get no response.
type silentService struct {
	sema.Service
	undoErr error
	undone  []string
}

func (*silentService) Acquire(context.Context, string, string, time.Duration) (sema.Info, error) {
	return sema.Info{}, &sema.OutcomeUnknownError{Cause: context.DeadlineExceeded}
}

func (s *silentService) Undo(ctx context.Context, name string) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	s.undone = append(s.undone, name)
	return s.undoErr
}

func TestAcquireWithoutResponseIsUndone(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for _, undoErr := range []error{nil, sema.ErrNoLeader} {
		a := acquireCmd{conn: &connect.Flags{Timeout: time.Minute}}
		service := &silentService{undoErr: undoErr}
		_, err := a.tryOnce(ctx, service, "job")
		if len(service.undone) != 1 || service.undone[0] != "job" {
			t.Errorf("undone locks are %q, want only job", service.undone)
		}
		if unknown := errors.Is(err, sema.ErrOutcomeUnknown); err == nil || unknown != (undoErr != nil) {
			t.Errorf("Undo returned %v, and tryOnce returned %v: the outcome must be unknown only if the undo failed", undoErr, err)
		}
	}
}
