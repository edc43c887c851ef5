package session_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/client/session"
	"github.com/semanode/sema/internal/testkit/fakenode"
)

func TestUndoOfAbandonedGrantContinuesUntilStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := new(fakenode.Node)
		parent, stop := session.NewForClient(node)
		s := parent.Fork().(*session.Session)
		req := waitRequest
		req.Terms = &sema.Terms{AtLeast: time.Hour}
		granted, err := s.Obtain(t.Context(), req)
		if err != nil {
			t.Fatal(err)
		}
		var pending atomic.Int64
		node.Intercept(func(ctx context.Context, _ any, _ func() error) error {
			pending.Add(1)
			defer pending.Add(-1)
			<-ctx.Done()
			time.Sleep(time.Second) // stop must wait for this
			return fakenode.ErrLost
		})
		abandon := func() {
			if err := s.Abandon(t.Context(), granted, context.Canceled); !errors.Is(err, sema.ErrOutcomeUnknown) {
				t.Errorf("Abandon = %v, want an unknown outcome", err)
			}
		}
		expectPending := func(want int64) {
			t.Helper()
			synctest.Wait()
			if got := pending.Load(); got != want {
				t.Errorf("%d undos are pending, want %d", got, want)
			}
		}

		abandon()
		expectPending(1)
		stop()
		expectPending(0)
		abandon()
		expectPending(0)
	})
}
