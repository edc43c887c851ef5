// Package memnet is an in-memory network with fault injection. It has named machines, listeners, and
// connections that behave like TCP: data arrives complete and in order, or not at all. Packet loss
// appears as a retransmission delay. A blocked link appears as silence, and its data arrives when the
// block is lifted. A broken connection appears as an error at both ends.
//
// The package works both in real time and in a testing/synctest bubble. It blocks only on channels and
// timers, with no lock held, and starts no goroutines.
//
// A write copies its data, applies every active rule, and wakes the reader. Changing a rule wakes the
// readers of all connections.
package memnet

import (
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/semanode/sema/internal/testkit/gate"
)

// Network connects machines. It is safe for concurrent use.
type Network struct {
	latency func() time.Duration // of a link without faults

	rules   atomic.Pointer[[]*Rule] // the active rules; copy on write
	mu      sync.Mutex
	rng     *rand.Rand
	hosts   map[string]*Host
	conns   map[*conn]struct{} // by the end that dialled
	changed chan struct{}      // closed and replaced when rules or hosts change
	closed  bool

	retransmitUntil map[link]time.Time // when the last lost packet arrives; guarded by mu
}

// Latency is the range of random delays for each write on a link without faults.
type Latency struct{ Min, Max time.Duration }

// New returns a network without machines. The seed determines all its random choices.
func New(latency Latency, seed uint64) *Network {
	n := &Network{rng: rand.New(rand.NewPCG(seed, 1)), hosts: map[string]*Host{}, conns: map[*conn]struct{}{}, changed: make(chan struct{}),
		retransmitUntil: map[link]time.Time{}}
	n.latency = func() time.Duration {
		if latency.Max <= latency.Min {
			return latency.Min
		}
		return latency.Min + time.Duration(n.random()*float64(latency.Max-latency.Min))
	}
	n.rules.Store(&[]*Rule{})
	return n
}

func (n *Network) random() float64 {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.rng.Float64()
}

// Host returns the machine with this name, which the first call creates. While the gate is shut,
// the machine's network operations wait.
func (n *Network) Host(name string, gate *gate.Gate) *Host {
	n.mu.Lock()
	defer n.mu.Unlock()
	h := n.hosts[name]
	if h == nil {
		h = &Host{net: n, name: name, gate: gate, listeners: map[string]*listener{}}
		n.hosts[name] = h
	}
	return h
}

// Close breaks every connection and closes every listener.
func (n *Network) Close() error {
	n.mu.Lock()
	n.closed = true
	hosts := slices.Collect(maps.Values(n.hosts))
	n.mu.Unlock()
	for _, h := range hosts {
		h.closeListeners()
	}
	n.Reset(func(string, string) bool { return true })
	n.wake()
	return nil
}

// Reset breaks the connections between machines that match, in either order, and
// returns how many there were.
func (n *Network) Reset(match func(a, b string) bool) int {
	return n.ResetDialled(func(from, to string) bool { return match(from, to) || match(to, from) })
}

// ResetDialled breaks the connections that match, where from is the machine that dialled. It
// returns how many there were.
func (n *Network) ResetDialled(match func(from, to string) bool) int {
	broken := 0
	for _, c := range n.connections() {
		if match(c.host.name, c.peer.host.name) {
			c.breakBothEnds(syscall.ECONNRESET)
			broken++
		}
	}
	return broken
}

func (n *Network) connections() []*conn {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Collect(maps.Keys(n.conns))
}

// wake makes every blocked goroutine recheck its condition.
func (n *Network) wake() {
	n.mu.Lock()
	close(n.changed)
	n.changed = make(chan struct{})
	n.mu.Unlock()
	for _, c := range n.connections() {
		c.in.wake()
		c.peer.in.wake()
	}
}

// nextChange returns a channel that is closed at the next change of rules or hosts.
func (n *Network) nextChange() <-chan struct{} {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.changed
}
