package client

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/core/lease"
	"github.com/semanode/sema/internal/core/nesting"
	"github.com/semanode/sema/internal/lib/system/boottime"
)

func TestLockContextDeclaresNestingWithoutAllocating(t *testing.T) {
	newLock := func(ctx context.Context, name string, token uint64) *Lock {
		l := &Lock{client: &Client{keepAlive: new(keepAlive)}, info: sema.Info{Name: name, Token: token, Owner: "me"},
			renewal: &renewal{lease: lease.NewWatched(ctx, boottime.Now(), time.Hour, sema.ErrLost)}}
		t.Cleanup(func() { l.lease.Drop() })
		return l
	}
	inner := newLock(context.WithoutCancel(newLock(t.Context(), "a", 1).Context()), "b", 2)
	want := []nesting.Lock{{Name: "b", Token: 2, Owner: "me"}, {Name: "a", Token: 1, Owner: "me"}}
	if got := nesting.Of(inner.Context()).Locks(); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	plain := t.Context()
	var ctx context.Context
	allocs := testing.AllocsPerRun(100, func() {
		if ctx = inner.Context(); ctx.Err() != nil || nesting.Of(plain) != nil {
			t.Error("the lock has ended, or a plain context is nested")
		}
	})
	if allocs != 0 {
		t.Errorf("got %v allocations, want none", allocs)
	}
}
