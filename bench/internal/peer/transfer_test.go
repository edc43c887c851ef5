//go:build unix

package peer

import (
	"context"
	"errors"
	"slices"
	"testing"
)

// recordingLocker records its calls, and fails to lock the name in failing.
type recordingLocker struct {
	unsupportedLocker
	calls   []string
	failing string
}

var errLockFailed = errors.New("lock failed")

func (l *recordingLocker) Lock(_ context.Context, name string) error {
	l.calls = append(l.calls, "lock "+name)
	if name == l.failing {
		return errLockFailed
	}
	return nil
}

func (l *recordingLocker) Release(_ context.Context, name string) error {
	l.calls = append(l.calls, "release "+name)
	return nil
}

func TestNestedLocksUseSortedOrder(t *testing.T) {
	both := []string{"lock a", "lock b", "release b", "release a"}
	for failing, want := range map[string][]string{"": both, "a": {"lock a", "release a"}, "b": both} {
		l := &recordingLocker{failing: failing}
		pair := nest(l, l)
		if err := pair.lockPair(t.Context(), "b", "a"); errors.Is(err, errLockFailed) != (failing != "") {
			t.Errorf("failing %q: lockPair = %v", failing, err)
		}
		if err := errors.Join(pair.releasePair(t.Context()), pair.releasePair(t.Context())); err != nil || !slices.Equal(l.calls, want) {
			t.Errorf("failing %q: got %q, %v, want %q", failing, l.calls, err, want)
		}
	}
}

// recordingPair records the pairs that it locks.
type recordingPair struct {
	pairLocker
	pairs [][2]string
}

func (p *recordingPair) lockPair(_ context.Context, a, b string) error {
	p.pairs = append(p.pairs, [2]string{a, b})
	return nil
}

func TestTransfersChooseTwoDifferentAccounts(t *testing.T) {
	transfers := func(worker int) [][2]string {
		var p recordingPair
		l := newTransferLocker(&p, 3, worker)
		for range 100 {
			if err := l.Lock(t.Context(), "p"); err != nil {
				t.Fatal(err)
			}
		}
		return p.pairs
	}
	var got []string
	for _, pair := range transfers(0) {
		got = append(got, pair[0]+" "+pair[1])
	}
	slices.Sort(got)
	want := []string{"p/0 p/1", "p/0 p/2", "p/1 p/0", "p/1 p/2", "p/2 p/0", "p/2 p/1"}
	if got = slices.Compact(got); !slices.Equal(got, want) {
		t.Errorf("got the pairs %q, want %q", got, want)
	}
	if one := transfers(1); !slices.Equal(one, transfers(1)) || slices.Equal(one, transfers(2)) {
		t.Error("each worker must have its own repeatable sequence")
	}
}
