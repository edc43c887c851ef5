package testcluster

import (
	"context"
	"testing"
	"time"

	"github.com/semanode/sema"
)

// Work at the instant of cancellation is allowed, because the worker may have checked its context just
// before. Any later work is a mistake.
func TestWorkAtTheInstantOfCancellationIsAllowed(t *testing.T) {
	for late, want := range map[time.Duration]int{0: 0, time.Millisecond: 1} {
		now := time.Second
		w := &checker{timeline: timeline{elapsed: func() time.Duration { return now }}}
		ctx, cancel := context.WithCancel(t.Context())
		s := w.begin("worker", sema.Info{Token: 1}, ctx)
		cancel()
		w.onCancel(s)
		now += late
		w.effect(s, "write", w.beforeEffect(s), nil)
		if found := w.report().Mistakes; len(found) != want {
			t.Errorf("work %v after cancellation: want %d mistakes, got %v", late, want, found)
		}
		w.end(s, nil)
	}
}
