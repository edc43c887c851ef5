package fsm_test

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"pgregory.net/rapid"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
)

// This file has the model's rules for concurrent holders.

// terms returns the canonical lock options of an acquire.
func terms(c fsm.Command) sema.Terms { return termsOf(c.Terms) }

func termsOf(t *sema.Terms) sema.Terms {
	if t == nil {
		return sema.Terms{}
	}
	return t.Canonical()
}

// fits reports whether the sum of all weights is within the smallest permit limit.
func (m *model) fits(t sema.Terms, holders []*modelHold) bool {
	weights := 0
	limit := math.MaxInt
	for _, t := range append([]sema.Terms{t}, termsOfAll(holders)...) {
		weights += max(1, t.Weight)
		if !t.Shared {
			limit = min(limit, max(1, t.Permits))
		}
	}
	return weights <= limit
}

func termsOfAll(holders []*modelHold) (all []sema.Terms) {
	for _, h := range holders {
		all = append(all, h.terms)
	}
	return all
}

func (m *model) find(name string, is func(*modelHold) bool) *modelHold {
	if i := slices.IndexFunc(m.holds[name], is); i >= 0 {
		return m.holds[name][i]
	}
	return nil
}

// oldest returns the oldest active hold or, if all are finished, the oldest finished one.
func (m *model) oldest(name string) *modelHold {
	if h := m.find(name, func(h *modelHold) bool { return !h.finished }); h != nil {
		return h
	}
	if len(m.holds[name]) == 0 {
		return nil
	}
	return m.holds[name][0]
}

func (m *model) byDeadline(name string) []*modelHold {
	return slices.SortedStableFunc(slices.Values(m.holds[name]), func(a, b *modelHold) int { return cmp.Compare(a.deadline, b.deadline) })
}

// blockers returns the expired holds to reclaim for the first waiter or, if there is none, for c.
// It takes as few as possible in order of deadline, and none if the request would still not fit.
func (m *model) blockers(c fsm.Command) (out []*modelHold) {
	if queue := m.queues[c.Name]; len(queue) > 0 {
		c = queue[0].Command
	}
	left := m.byDeadline(c.Name)
	for !m.fits(terms(c), left) {
		if left[0].deadline > m.clock {
			return nil
		}
		out = append(out, left[0])
		left = left[1:]
	}
	return out
}

// slotsFor returns the lowest free slot numbers.
func (m *model) slotsFor(name string, t sema.Terms) (slots []uint64) {
	for n := uint64(0); !t.Shared && len(slots) < max(1, t.Weight); n++ {
		if m.find(name, func(h *modelHold) bool { return slices.Contains(h.slots, n) }) == nil {
			slots = append(slots, n)
		}
	}
	return slots
}

// fenceFor returns the new token followed by the tokens of the active holders. The model never has
// enough holders to reach the maximum length of a fence.
func (m *model) fenceFor(name string, token uint64) []uint64 {
	fence := []uint64{token}
	for _, h := range slices.Backward(m.holds[name]) {
		if !h.finished {
			fence = append(fence, h.token)
		}
	}
	return fence
}

func (m *model) someHold(t *rapid.T, name string) *modelHold {
	if len(m.holds[name]) == 0 {
		return nil
	}
	return rapid.SampledFrom(m.holds[name]).Draw(t, "hold")
}

func text(numbers []uint64) string {
	var texts []string
	for _, n := range numbers {
		texts = append(texts, strconv.FormatUint(n, 10))
	}
	return strings.Join(texts, ",")
}

// someTerms are the lock options of three in four random acquires.
var someTerms = []*sema.Terms{
	{Shared: true}, {Shared: true}, {Permits: 2}, {Permits: 3}, {Permits: 4, Weight: 2}, {Permits: 8, Weight: 3}, {Permits: 1, Weight: 1}, {Shared: true, Weight: 5},
	{AtLeast: 12 * time.Second}, {Shared: true, AtLeast: 5 * time.Second}, {Permits: 3, AtLeast: time.Hour},
}

func (r *replicas) terms(t *rapid.T) *sema.Terms {
	if rapid.IntRange(0, 3).Draw(t, "exclusive") == 0 {
		return nil
	}
	return rapid.SampledFrom(someTerms).Draw(t, "terms")
}
