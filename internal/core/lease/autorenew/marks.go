package autorenew

import "slices"

// Marks holds the marks of one lock. There are several if callers have resumed it.
type Marks []*Mark

// With returns a copy that has m, and no other mark that has stopped.
func (ms Marks) With(m *Mark) Marks {
	kept := Marks{m}
	for _, other := range ms {
		if other != m && other.Active() {
			kept = append(kept, other)
		}
	}
	return kept
}

// Active reports whether any caller renews the lock.
func (ms Marks) Active() bool { return slices.ContainsFunc(ms, (*Mark).Active) }

// Lose calls [Mark.Lose] on each mark.
func (ms Marks) Lose() {
	for _, m := range ms {
		m.Lose()
	}
}

// Interrupt calls [Mark.Interrupt] on each mark.
func (ms Marks) Interrupt(cause error) {
	for _, m := range ms {
		m.Interrupt(cause)
	}
}
