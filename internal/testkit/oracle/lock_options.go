package oracle

import (
	"math"
	"slices"
	"time"

	"github.com/semanode/sema"
)

// fit reports whether the holders may hold a semaphore concurrently: their total weight must not exceed
// the smallest of their permit limits. The rule is duplicated here so that no check depends on the
// service's implementation.
func fit(holders ...sema.Terms) bool {
	weights := 0
	permits := math.MaxInt
	for _, t := range holders {
		weights += max(1, t.Weight)
		if !t.Shared {
			permits = min(permits, max(1, t.Permits))
		}
	}
	return weights <= permits
}

// terms returns the options that the lock was requested with. A lock without a recorded request counts
// as exclusive.
func (g *grant) terms() sema.Terms {
	if g.by == nil {
		return sema.Terms{}
	}
	return g.by.Terms
}

// setKept sets the earliest end of the lock's minimum hold time. That time counts from the grant, which
// cannot precede the start of the acquire. An unacknowledged lock may end sooner, because no work was
// done under it.
func (g *grant) setKept() {
	if t := g.terms(); t.AtLeast > 0 && g.acknowledged {
		g.kept = g.by.Start + t.AtLeast - sema.DriftMargin(t.AtLeast)
	}
}

// forcedBy reports whether a forced release, which overrides the minimum hold time, had begun at the
// given time.
func (g *grant) forcedBy(at time.Duration) bool {
	return slices.ContainsFunc(g.releases, func(op *Op) bool { return op.Kind == Force && op.Start <= at })
}
