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
	// Delay delivers the data [Fault.Latency] after it arrived, or when the fault is healed.
	Delay
)

// Fault selects traffic and describes what happens to it.
type Fault struct {
	Requests, Responses Action
	// Latency is the duration of [Delay].
	Latency time.Duration
	// Containing, if not empty, restricts the fault to reads that contain this text, such as the owner of a lock.
	Containing string
	// AfterRequest, if not empty, restricts the fault to connections on which a request has contained this text. It
	// requires [ListenAndRecord].
	AfterRequest string
	// Conn, if not nil, restricts the fault to some connections. It is called once for each.
	Conn func(fromPort, toPort int) bool
	// SpareNew exempts the connections that are opened after the fault was injected.
	SpareNew bool
	// Spare, if not nil, exempts some of the reads that the other fields select. It is called concurrently.
	Spare func(data []byte) bool
}

// Injection is a fault in effect.
type Injection struct {
	proxy    *Proxy
	fault    Fault
	existing []*conn // the connections at the time of the injection
	hits     atomic.Int64
	selected sync.Map // from *conn to the result of fault.Conn
	healed   chan struct{}
}

// Inject applies a fault to current and future connections. Faults may overlap: data is delivered once none of them
// holds it back, so the longest delay applies.
func (p *Proxy) Inject(f Fault) *Injection {
	p.mu.Lock()
	defer p.mu.Unlock()
	in := &Injection{proxy: p, fault: f, existing: slices.Clone(p.conns), healed: make(chan struct{})}
	p.active = append(p.active, in)
	return in
}

// Heal ends all faults and delivers stalled data.
func (p *Proxy) Heal() {
	for _, in := range p.injections() {
		in.Heal()
	}
}

// Heal ends this fault. It is idempotent.
func (in *Injection) Heal() {
	p := in.proxy
	p.mu.Lock()
	defer p.mu.Unlock()
	if i := slices.Index(p.active, in); i >= 0 {
		p.active = slices.Delete(p.active, i, i+1)
		close(in.healed)
	}
}

// Disconnect closes the connections to which the fault applies. Stalled data is lost.
func (in *Injection) Disconnect() {
	for _, c := range in.proxy.connections() {
		if c.ctx.Err() == nil && in.selects(c) {
			c.close()
		}
	}
}

// Hits returns how many reads the fault has affected. It proves that the fault happened.
func (in *Injection) Hits() int { return int(in.hits.Load()) }

func (p *Proxy) injections() []*Injection {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.active)
}

// decide returns the action for one read.
func (in *Injection) decide(c *conn, dir direction, data []byte) Action {
	action := in.fault.Requests
	if dir == response {
		action = in.fault.Responses
	}
	if action == Forward || !bytes.Contains(data, []byte(in.fault.Containing)) || !in.selects(c) {
		return Forward
	}
	if in.fault.Spare != nil && in.fault.Spare(data) {
		return Forward
	}
	if len(data) > 0 {
		in.hits.Add(1)
	}
	return action
}

func (in *Injection) selects(c *conn) bool {
	switch {
	case in.fault.SpareNew && !slices.Contains(in.existing, c):
		return false
	case !bytes.Contains(c.mirror.requests(), []byte(in.fault.AfterRequest)):
		return false
	case in.fault.Conn == nil:
		return true
	}
	selected, ok := in.selected.Load(c)
	if !ok {
		selected, _ = in.selected.LoadOrStore(c, in.fault.Conn(c.ports()))
	}
	return selected.(bool)
}
