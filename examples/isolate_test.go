package examples_test

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/semanode/sema"
	"github.com/semanode/sema/sematest"
)

// The example of docs/reference/semaphore-service.md.
func nightlyReport(ctx context.Context, svc sema.Service) (string, error) {
	work := func(ctx context.Context, hold sema.Info) (string, error) {
		return buildReport(ctx, hold) // must stop when ctx is canceled
	}
	return sema.Isolate(ctx, svc, "nightly-report", "host-7", work, sema.IsolateOptions{})
}

func buildReport(ctx context.Context, hold sema.Info) (string, error) {
	return fmt.Sprintf("built by %s under token %d", hold.Owner, hold.Token), context.Cause(ctx)
}

func TestIsolateReturnsTheResultAndReleasesTheLock(t *testing.T) {
	locks := sematest.New(t)
	report, err := nightlyReport(t.Context(), locks)
	if want := "built by host-7 under token 1"; err != nil || report != want {
		t.Errorf("nightlyReport = %q, %v, want %q", report, err, want)
	}
	if _, err := locks.Get(t.Context(), "nightly-report"); !errors.Is(err, sema.ErrNotFound) {
		t.Errorf("Get after the work = %v, want ErrNotFound", err)
	}
}
