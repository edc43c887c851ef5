package proxy

import (
	"bytes"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Action is what the proxy does with data.
type Action int

const (
	// Forward delivers the data.
	Forward Action = iota
	// Stall delays the data and everything behind it until the fault is healed, as a network partition does. To lose
	// the data instead, call [Proxy.Disconnect] before healing.
	Stall
	// Duplicate delivers the data twice. The copy of a request arrives first, over another connection, and the
	// response to the copy is discarded. The copy of a response follows the original.
	Duplicate
	// Delay holds back each read, and everything behind it, for [Latency] or until the fault is healed.
	Delay
)

// Latency is the duration of [Delay]. It exceeds the time for which clients wait for a node that has been fast so far.
const Latency = 2500 * time.Millisecond

// Fault selects traffic and describes what happens to it.
type Fault struct {
	Requests, Responses Action
	// Containing, if not empty, restricts the fault to reads that contain this text, such as the owner of a lock.
	Containing string
	// Conn, if not nil, restricts the fault to some connections. It is called once for each.
	Conn func(fromPort, toPort int) bool
	// SpareNew exempts the connections that are opened after the fault was injected.
	SpareNew bool
}

// Injection is a fault in effect.
type Injection struct {
	fault    Fault
	existing []*conn // the connections at the time of the injection
	hits     atomic.Int64
	selected sync.Map // from *conn to the result of fault.Conn
	healed   chan struct{}
}

// Inject applies a fault to current and future connections. The previous fault must have been healed.
func (p *Proxy) Inject(f Fault) *Injection {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.active = &Injection{fault: f, existing: slices.Clone(p.conns), healed: make(chan struct{})}
	return p.active
}

// Heal ends the current fault and delivers stalled data.
func (p *Proxy) Heal() {
	p.mu.Lock()
	defer p.mu.Unlock()
	close(p.active.healed)
	p.active = nil
}

// Hits returns how many reads the fault has affected. It proves that the fault happened.
func (in *Injection) Hits() int { return int(in.hits.Load()) }

// injection returns the fault in effect, or nil.
func (p *Proxy) injection() *Injection {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.active
}

// decide returns the action for one read, and a channel that is closed when the fault is healed.
func (p *Proxy) decide(c *conn, dir direction, data []byte) (Action, <-chan struct{}) {
	in := p.injection()
	if in == nil {
		return Forward, nil
	}
	action := in.fault.Requests
	if dir == response {
		action = in.fault.Responses
	}
	if action == Forward || !bytes.Contains(data, []byte(in.fault.Containing)) || !in.selects(c) {
		return Forward, nil
	}
	if len(data) > 0 {
		in.hits.Add(1)
	}
	return action, in.healed
}

func (in *Injection) selects(c *conn) bool {
	if in.fault.SpareNew && !slices.Contains(in.existing, c) {
		return false
	}
	if in.fault.Conn == nil {
		return true
	}
	selected, ok := in.selected.Load(c)
	if !ok {
		selected, _ = in.selected.LoadOrStore(c, in.fault.Conn(c.ports()))
	}
	return selected.(bool)
}
