package workload

import (
	"slices"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/testkit/oracle"
)

// otherParts returns up to three names other than first, in random order and each in a random mode.
func (w *Worker) otherParts(first string) sema.Parts {
	var parts []sema.Part
	taken := map[string]bool{first: true}
	for n := min(1+w.chance.IntN(3), w.Semaphores-1); len(parts) < n; {
		if name := w.Name(w.chance.IntN(w.Semaphores)); !taken[name] {
			taken[name] = true
			mode := w.terms[w.chance.IntN(len(w.terms))]
			parts = append(parts, sema.Part{Name: name, Permits: mode.Permits, Weight: mode.Weight, Shared: mode.Shared})
		}
	}
	return sema.NewParts(parts...)
}

// anyName returns the name of an acquire or, for a multi-lock, one of its other names.
func (w *Worker) anyName(op oracle.Op) string {
	if also := slices.Collect(op.Terms.Also.All()); len(also) > 0 {
		return also[w.chance.IntN(len(also))].Name
	}
	return op.Name
}

// extraWait returns how much longer than usual an acquire may wait: up to one TTL for each name of a multi-lock.
func (w *Worker) extraWait(op oracle.Op) time.Duration {
	if n := op.Terms.Also.Len(); n > 0 {
		return time.Duration(w.chance.Int64N(int64(n+1) * int64(op.Timeout)))
	}
	return 0
}

// nest acquires one lock inside another, in ascending order. A multi-lock that lists the names in the
// opposite order can block the inner wait until it times out.
func (w *Worker) nest(timeout time.Duration) {
	i, j := w.chance.IntN(w.Semaphores), w.chance.IntN(w.Semaphores)
	if i == j {
		return
	}
	outer := w.newAcquire(oracle.Wait, w.Name(min(i, j)), timeout)
	inner := w.newAcquire(oracle.Wait, w.Name(max(i, j)), timeout)
	outer.Terms.Also = sema.Parts{}
	inner.Terms.Also = sema.Parts{}
	w.lock(outer, func() { w.lock(inner, nil) })
}
