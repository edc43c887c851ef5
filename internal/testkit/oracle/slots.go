package oracle

import (
	"fmt"
	"slices"
)

// slotsUnique implements [Slots].
func slotsUnique(e *evidence) (f finding) {
	for _, s := range e.semaphores {
		for b, concurrent := range e.overlaps(s) {
			if !b.acknowledged {
				continue
			}
			if wrong := b.wrongSlots(); wrong != "" {
				f.add(newViolation(fmt.Sprintf("%s holds %q, token %d, and %s",
					b.by.Client, s.name, b.token, wrong), []*Op{b.by}))
			}
			for _, a := range concurrent {
				if intersect(a.slots(), b.slots()) && fit(a.terms(), b.terms()) { // otherwise the exclusion check reports it
					f.add(newViolation(fmt.Sprintf("two clients held the same slot of "+
						"%q at once: token %d has %v, and token %d has %v",
						s.name, a.token, a.slots(), b.token, b.slots()), []*Op{a.by, b.by}, a.text, b.text))
				}
			}
		}
	}
	return f
}

// intersect reports whether two lists of slots have one in common. A list may have thousands.
func intersect(a, b []int) bool {
	b = slices.Sorted(slices.Values(b))
	return slices.ContainsFunc(a, func(slot int) bool {
		_, found := slices.BinarySearch(b, slot)
		return found
	})
}

// slots returns the slots that were reported to the client.
func (g *grant) slots() []int {
	if !g.acknowledged {
		return nil
	}
	return g.by.Info.Slots()
}

// wrongSlots describes an error in a lock's own slots, or returns "".
func (g *grant) wrongSlots() string {
	t := g.terms()
	slots := g.slots()
	want := max(1, t.Weight)
	if t.Shared {
		want = 0
	}
	switch {
	case len(slots) != want:
		return fmt.Sprintf("has slots %v, but should have %d slots", slots, want)
	case want > 0 && slices.Max(slots) >= max(1, t.Permits):
		return fmt.Sprintf("has slots %v, outside its %d permits", slots, max(1, t.Permits))
	}
	return ""
}
