// Package gate pauses a simulated machine, as SIGSTOP pauses a process. The machine's goroutines keep
// running until they next use the network, disk, clock or log, and block there.
package gate

import "sync/atomic"

// Gate is either open or shut. The zero value is open. It is safe for concurrent use.
type Gate struct {
	shut   atomic.Pointer[chan struct{}]
	waited atomic.Int64
}

// Shut makes Pass wait. It does nothing to a gate that is shut.
func (g *Gate) Shut() {
	reopened := make(chan struct{})
	g.shut.CompareAndSwap(nil, &reopened)
}

// Open unblocks all calls to Pass.
func (g *Gate) Open() {
	if reopened := g.shut.Swap(nil); reopened != nil {
		close(*reopened)
	}
}

// IsShut reports whether Pass would wait.
func (g *Gate) IsShut() bool { return g.shut.Load() != nil }

// Waited returns how often a call of Pass had to wait.
func (g *Gate) Waited() int64 { return g.waited.Load() }

// Pass returns when the gate is open or done is closed. done may be nil. An open gate costs one
// atomic load.
func (g *Gate) Pass(done <-chan struct{}) {
	for {
		reopened := g.shut.Load()
		if reopened == nil {
			return
		}
		g.waited.Add(1)
		select {
		case <-*reopened:
		case <-done:
			return
		}
	}
}
