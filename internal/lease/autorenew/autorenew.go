// Package autorenew tells the fake node of package sematest which holds are renewed in the
// background, as those of a Lock and of Isolate are. When a test moves the fake's time forward,
// such holds do not expire. When a test ends such a hold, the fake reports that to the code that
// renews it. Real nodes ignore the marks.
package autorenew

import (
	"context"
	"sync"
)

// Mark means that the hold which is being acquired will be renewed. A nil Mark belongs to a hold
// that nobody renews.
type Mark struct {
	mu      sync.Mutex
	onLost  func() // nil: not set yet
	lost    bool
	stopped bool
}

type key struct{}

// WithMark marks the holds that are acquired with ctx as renewed, until Stop.
func WithMark(ctx context.Context) (context.Context, *Mark) {
	m := new(Mark)
	return context.WithValue(ctx, key{}, m), m
}

// FromContext returns the mark of a call, nil if it has none.
func FromContext(ctx context.Context) *Mark {
	m, _ := ctx.Value(key{}).(*Mark)
	return m
}

// OnLost sets what is called when the hold is lost, and calls it at once if it is lost already.
func (m *Mark) OnLost(lost func()) {
	if m == nil {
		return
	}
	m.mu.Lock()
	m.onLost = lost
	now := m.lost
	m.mu.Unlock()
	if now {
		lost()
	}
}

// Stop means that the hold is not renewed any more.
func (m *Mark) Stop() {
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.stopped = true
}

// Active reports whether somebody renews the hold.
func (m *Mark) Active() bool {
	if m == nil {
		return false
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return !m.stopped
}

// Lose reports that the hold is lost to the code that renews it.
func (m *Mark) Lose() {
	if m == nil {
		return
	}
	m.mu.Lock()
	m.lost = true
	tell := m.onLost
	m.mu.Unlock()
	if tell != nil {
		tell()
	}
}
