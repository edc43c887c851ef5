// Package autorenew marks the locks that are renewed in the background, such as those of client.Lock
// and sema.Isolate, for the fake node of package sematest. Marked locks do not expire when a test
// advances the fake's time. When a test revokes a marked lock, the fake notifies the code that renews
// it. Real nodes ignore marks.
package autorenew

import (
	"cmp"
	"context"
	"sync"

	"github.com/semanode/sema/internal/core/lease"
)

// A Mark indicates that the lock being acquired will be renewed. A nil Mark is valid and represents a
// lock that is not renewed.
type Mark struct {
	mu      sync.Mutex
	lease   *lease.Lease // nil until Bind is called
	lost    bool
	cause   error // of the first call of Interrupt
	stopped bool
}

type key struct{}

// WithMark returns a context that marks the locks acquired with it as renewed, until Stop is called.
func WithMark(ctx context.Context) (context.Context, *Mark) {
	m := new(Mark)
	return context.WithValue(ctx, key{}, m), m
}

// FromContext returns the mark in ctx, or nil.
func FromContext(ctx context.Context) *Mark {
	m, _ := ctx.Value(key{}).(*Mark)
	return m
}

// Bind sets the lease that Lose and Interrupt act on. Earlier calls of these take effect immediately.
func (m *Mark) Bind(l *lease.Lease) {
	if m != nil {
		m.update(func() { m.lease = l })
	}
}

// Stop records that the lock is no longer renewed.
func (m *Mark) Stop() {
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.stopped = true
}

// Active reports whether the lock is being renewed.
func (m *Mark) Active() bool {
	if m == nil {
		return false
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return !m.stopped
}

// Lose notifies the code that renews the lock that it is lost.
func (m *Mark) Lose() {
	if m != nil {
		m.update(func() { m.lost = true })
	}
}

// Interrupt cancels the context of the work with cause. The lock is still renewed.
func (m *Mark) Interrupt(cause error) {
	if m != nil {
		m.update(func() { m.cause = cmp.Or(m.cause, cause) })
	}
}

// update calls change with m.mu held, and then applies the mark's state to its lease.
func (m *Mark) update(change func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	change()
	if m.lease == nil {
		return
	}
	if m.cause != nil {
		m.lease.Interrupt(0, m.cause)
	}
	if m.lost {
		m.lease.Lose()
	}
}
