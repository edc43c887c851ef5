// Package storetest tests implementations of fence.Store against its contract.
package storetest

import (
	"errors"
	"math"
	"sync"
	"testing"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fence"
)

// Run tests an empty store. Other tests may use the same store, with other resources.
func Run(t *testing.T, store fence.Store) {
	advance := func(t *testing.T, resource string, token uint64, want error) {
		t.Helper()
		if err := store.Advance(t.Context(), resource, token); !errors.Is(err, want) {
			t.Errorf("Advance(%q, %d) = %v, want %v", resource, token, err, want)
		}
	}
	t.Run("tokens only increase", func(t *testing.T) {
		advance(t, "rising", 5, nil)
		advance(t, "rising", 5, nil)
		advance(t, "rising", 4, fence.ErrStale)
		advance(t, "rising", 9, nil)
		advance(t, "rising", 5, fence.ErrStale)
		advance(t, "rising", 8, fence.ErrStale)
		advance(t, "rising", 9, nil)
		advance(t, "rising", math.MaxInt64, nil)
		advance(t, "rising", math.MaxInt64-1, fence.ErrStale)
	})
	t.Run("resources are independent", func(t *testing.T) {
		advance(t, "apart", 5, nil)
		advance(t, "Apart", 1, nil)
		advance(t, "apart ", 1, nil)
		advance(t, "añd 日本 '; DROP TABLE sema_fence; --", 1, nil)
		advance(t, "apart", 4, fence.ErrStale)
	})
	t.Run("atomic", func(t *testing.T) { checkAtomic(t, store) })
}

// RunFences tests an empty store with concurrent holders. It complements Run.
func RunFences(t *testing.T, store fence.FenceStore) {
	for _, step := range []struct {
		fence string
		want  error
	}{
		{"17", nil}, {"31,17", nil}, {"17", nil}, {"42,31,17", nil}, {"31,17", nil}, {"42,31,17", nil},
		{"41,17", fence.ErrStale}, {"41", fence.ErrStale}, {"17", nil},
		{"50,42", nil}, {"42,31,17", nil}, {"31,17", fence.ErrStale}, {"17", fence.ErrStale},
		{"51", nil}, {"50,42", fence.ErrStale}, {"42", fence.ErrStale}, {"51", nil},
		{"", sema.ErrInvalid}, {"52,52", sema.ErrInvalid}, {"{52}", sema.ErrInvalid},
	} {
		if err := store.AdvanceFence(t.Context(), "concurrent holders", step.fence); !errors.Is(err, step.want) {
			t.Errorf("AdvanceFence(%q) = %v, want %v", step.fence, err, step.want)
		}
	}
	for _, step := range []struct {
		token uint64
		want  error
	}{{50, fence.ErrStale}, {51, nil}, {60, nil}, {51, fence.ErrStale}} {
		if err := store.Advance(t.Context(), "concurrent holders", step.token); !errors.Is(err, step.want) {
			t.Errorf("Advance(%d) = %v, want %v", step.token, err, step.want)
		}
	}
	if err := store.AdvanceFence(t.Context(), "concurrent holders", "59,51"); !errors.Is(err, fence.ErrStale) {
		t.Errorf("after an exclusive holder: %v, want ErrStale", err)
	}
}

// checkAtomic checks that Advance compares and stores atomically while several goroutines advance the
// same resource. The highest token must remain, and no goroutine may see a lower token accepted after a
// higher one.
func checkAtomic(t *testing.T, store fence.Store) {
	const workers, tokens = 4, 50
	var wait sync.WaitGroup
	for w := range workers {
		wait.Go(func() {
			for i := range tokens {
				token := uint64(1 + i*workers + w)
				if err := store.Advance(t.Context(), "at once", token); err != nil && !errors.Is(err, fence.ErrStale) {
					t.Errorf("token %d: %v", token, err)
				}
				// Whether the token was accepted or not, the store has seen one that is at least as
				// high.
				if err := store.Advance(t.Context(), "at once", token-1); token > 1 && !errors.Is(err, fence.ErrStale) {
					t.Errorf("token %d after %d: %v, want ErrStale", token-1, token, err)
				}
			}
		})
	}
	wait.Wait()
	if err := store.Advance(t.Context(), "at once", workers*tokens-1); !errors.Is(err, fence.ErrStale) {
		t.Errorf("the second-highest token at the end: %v, want ErrStale", err)
	}
}
