// Package autorenew marks the locks that are renewed in the background, such as those of client.Lock
// and sema.Isolate, for the fake node of package sematest. Marked locks do not expire when a test
// advances the fake's time. When a test revokes a marked lock, the fake notifies the code that renews
// it. Real nodes ignore marks.
package autorenew

import (
	"context"
	"sync"
)

// A Mark indicates that the lock being acquired will be renewed. A nil Mark is valid and represents a
// lock that is not renewed.
type Mark struct {
	mu      sync.Mutex
	onLost  func() // nil until OnLost is called
	lost    bool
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

// OnLost sets the function to call when the lock is lost. If it is already lost, OnLost calls the
// function immediately.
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
	if m == nil {
		return
	}
	m.mu.Lock()
	m.lost = true
	notify := m.onLost
	m.mu.Unlock()
	if notify != nil {
		notify()
	}
}
