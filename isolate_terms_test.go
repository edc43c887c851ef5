package sema_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/client/session"
)

// sharer is a [sema.Sharer] that can undo an acquire, like the fork of a node.
type sharer struct{ queueScript }

func (s sharer) WithTerms(terms sema.Terms) sema.Service {
	s.record(fmt.Sprintf("with %+v", terms))
	return s
}

func (s sharer) Undo(context.Context, string) error {
	s.record("undo")
	return nil
}

func (s sharer) End(ctx context.Context, name string) (wasHeld bool, err error) {
	return true, s.Release(ctx, name)
}

func (sharer) Locker() session.Locker { return nil }

func TestIsolatePassesLockOptions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := sharer{newQueueScript(grantAfter(0))}
		opts := sema.IsolateOptions{Permits: 8, Weight: 3, AtLeast: time.Minute}
		if _, err := sema.Isolate(t.Context(), svc, "job", "me", workFor(svc.script, 0), opts); err != nil {
			t.Error(err)
		}
		svc.expect(t, "0s with {Permits:8 Weight:3 Shared:false AtLeast:1m0s AtMost:0s Also:[]}", "0s wait", "0s work", "0s release")
	})
}

func TestIsolateNeedsASharerForTerms(t *testing.T) {
	svc := newScript()
	if _, err := sema.Isolate(t.Context(), svc, "job", "me", workFor(svc, 0), sema.IsolateOptions{Shared: true}); !errors.Is(err, errors.ErrUnsupported) {
		t.Errorf("got %v", err)
	}
	if _, err := sema.Isolate(t.Context(), svc, "job", "me", workFor(svc, 0), sema.IsolateOptions{Weight: 2}); !errors.Is(err, sema.ErrInvalid) {
		t.Errorf("exclusive lock with weight 2: got %v, want ErrInvalid", err)
	}
	svc.expect(t)
}

// A release would block other clients for the minimum hold time, although no work was done.
func TestIsolateUndoesLockIfWorkNeverRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := sharer{newQueueScript(grantAfter(time.Hour))}
		svc.touch = func(context.Context, int) error { return sema.ErrNoLeader }
		if _, err := sema.Isolate(t.Context(), svc, "job", "me", workFor(svc.script, 0), sema.IsolateOptions{AtLeast: time.Minute, SleepBetweenAttempts: 2 * time.Hour}); !errors.Is(err, sema.ErrNoLeader) {
			t.Errorf("got %v", err)
		}
		svc.mu.Lock()
		defer svc.mu.Unlock()
		if svc.count["undo"] != 1 || svc.count["release"] != 0 || svc.count["work"] != 0 {
			t.Errorf("got events %q, want one undo and no release or work", svc.events)
		}
	})
}

func TestIsolateUndoesGrantThatCannotBeUsed(t *testing.T) {
	opts := sema.IsolateOptions{AtLeast: time.Hour, SleepBetweenAttempts: 2 * time.Hour}
	const terms = "0s with {Permits:0 Weight:0 Shared:false AtLeast:1h0m0s AtMost:0s Also:[]}"
	t.Run("canceled with the grant", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			svc := sharer{newQueueScript(func(context.Context, int, func(sema.Place)) error { cancel(); return nil })}
			if _, err := sema.Isolate(ctx, svc, "job", "me", workFor(svc.script, 0), opts); !errors.Is(err, context.Canceled) {
				t.Errorf("got %v, want context.Canceled", err)
			}
			svc.expect(t, terms, "0s wait", "0s undo")
		})
	})
	t.Run("first renewal confirmed too late", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			svc := sharer{newQueueScript(grantAfter(time.Minute))}
			svc.touch = func(context.Context, int) error {
				time.Sleep(sema.DefaultTimeout)
				return nil
			}
			if _, err := sema.Isolate(t.Context(), svc, "job", "me", workFor(svc.script, 0), opts); !errors.Is(err, sema.ErrLost) {
				t.Errorf("got %v, want ErrLost", err)
			}
			svc.expect(t, terms, "0s wait", "1m0s touch", "1m30s undo")
		})
	})
	t.Run("canceled during the work", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			svc := sharer{newQueueScript(grantAfter(0))}
			_, _ = sema.Isolate(ctx, svc, "job", "me", func(context.Context, sema.Info) (int, error) { cancel(); return 0, ctx.Err() }, opts)
			svc.expect(t, terms, "0s wait", "0s release")
		})
	})
}
