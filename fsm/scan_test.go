package fsm_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
)

// Pages of any size return all holds under a prefix, and none that is newer than the given token.
func TestHoldsWithPrefix(t *testing.T) {
	const many, newer = 1000, 700
	m := fsm.New()
	names := make([]string, many)
	fill(t, m, many, func(i int) fsm.Command {
		names[i] = fmt.Sprintf("%c/%d", 'a'+i%3, i*benchStep%benchPrime)
		return acquire(names[i], 0, 0)
	})
	apply(t, m, entryOf(t, at(0), fsm.Command{Kind: fsm.ForceRelease, Name: names[1], Token: 2}, waiting("b", 1, 1)))
	for _, prefix := range []string{"", "a", "b/", "b", "b/1", "c/", "d", names[4]} {
		for _, upTo := range []uint64{0, newer, math.MaxUint64} {
			var want []fsm.Hold
			for i, name := range append(names[:many:many], "b") {
				if token := uint64(i + 1); i != 1 && token <= upTo && strings.HasPrefix(name, prefix) {
					want = append(want, fsm.Hold{Name: name, Token: token})
				}
			}
			slices.SortFunc(want, func(a, b fsm.Hold) int { return strings.Compare(a.Name, b.Name) })
			for _, limit := range []int{1, 7, 128, 129, 10_000} {
				var got []fsm.Hold
				for after, more := "", true; more; {
					var page []fsm.Hold
					var err error
					if page, after, more, err = m.HoldsWithPrefix(t.Context(), prefix, after, upTo, limit); err != nil || len(page) > limit {
						t.Fatalf("%d holds, at most %d: %v", len(page), limit, err)
					}
					got = append(got, page...)
				}
				if !slices.Equal(got, want) {
					t.Errorf("under %q up to %d, %d at a time: got %v, want %v", prefix, upTo, limit, got, want)
				}
			}
		}
	}
	gone, cancel := context.WithCancel(t.Context())
	cancel()
	if _, _, _, err := m.HoldsWithPrefix(gone, "", "", math.MaxUint64, 1); !errors.Is(err, context.Canceled) {
		t.Errorf("with a canceled context: got %v, want context.Canceled", err)
	}
}

// The holders of one name can span several pages. A caller that ends each page's holds starts at that
// name again until none is left, and a caller that counts them counts each once.
func TestPrefixScanPagesThroughGroup(t *testing.T) {
	const readers, limit = 1000, 128
	m := held(t, "a", "c")
	fill(t, m, readers, func(i int) fsm.Command { return withTerms(sema.Terms{Shared: true}, "b", i, false) })
	upTo := m.Facts().LastToken
	apply(t, m, entryOf(t, at(0), withTerms(sema.Terms{Shared: true}, "b", readers, false)))
	for after, counted, more := "", 0, true; more; {
		var n int
		var err error
		if n, after, more, err = m.CountWithPrefix(t.Context(), "", after, upTo, limit); err != nil {
			t.Fatal(err)
		}
		if counted += n; !more && counted != readers+2 {
			t.Errorf("counted %d holds", counted)
		}
	}
	ended := 0
	for after, more := "", true; more; {
		var page []fsm.Hold
		var err error
		if page, after, more, err = m.HoldsWithPrefix(t.Context(), "", after, upTo, limit); err != nil || len(page) > limit || ended > readers+2 {
			t.Fatalf("%d holds after %d, at most %d: %v", len(page), ended, limit, err)
		}
		var commands []fsm.Command
		for _, h := range page {
			commands = append(commands, fsm.Command{Kind: fsm.ForceRelease, Name: h.Name, Token: h.Token})
		}
		ended += len(page)
		apply(t, m, entryOf(t, at(0), commands...))
	}
	if left := m.Counts(); ended != readers+2 || left.Holds != 1 || left.Names != 1 {
		t.Errorf("ended %d, and left %+v", ended, left)
	}
}
