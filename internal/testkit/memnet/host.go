package memnet

import (
	"context"
	"fmt"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/semanode/sema/internal/testkit/gate"
)

// Host is one machine's access to the network. Its Dial and Listen are the network of the node that
// runs on that machine.
type Host struct {
	net  *Network
	name string
	gate *gate.Gate // shut while the machine is paused

	down      atomic.Bool
	mu        sync.Mutex
	listeners map[string]*listener // by port
	nextPort  int
}

// Addr is an address of the network: "machine:port".
type Addr string

func (Addr) Network() string { return "mem" }

// String implements [net.Addr].
func (a Addr) String() string { return string(a) }

const firstPort, lastPort = 40001, 65535

// freePort returns the next ephemeral port. The caller must hold mu.
func (h *Host) freePort() int {
	if h.nextPort++; h.nextPort < firstPort || h.nextPort > lastPort {
		h.nextPort = firstPort
	}
	return h.nextPort
}

func (h *Host) freeAddr() Addr {
	h.mu.Lock()
	defer h.mu.Unlock()
	return Addr(net.JoinHostPort(h.name, strconv.Itoa(h.freePort())))
}

// Down powers the machine off. Data in flight neither leaves nor arrives, and peers get no sign that
// the connections are gone.
func (h *Host) Down() {
	h.down.Store(true)
	h.closeListeners()
	h.net.wake()
}

// Up ends Down. Connections from before no longer exist for the machine, so the other ends get
// ECONNRESET as soon as the links let it pass.
func (h *Host) Up() {
	h.down.Store(false)
	for _, c := range h.net.connections() {
		for _, end := range []*conn{c, c.peer} {
			if end.host == h {
				end.drop()
			}
		}
	}
	h.net.wake()
}

// Dial connects to a listener. While a link in either direction is blocked, it waits until ctx
// ends.
func (h *Host) Dial(ctx context.Context, addr string) (net.Conn, error) {
	c, err := h.dial(ctx, addr)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: "mem", Addr: Addr(addr), Err: err}
	}
	return c, nil
}

func (h *Host) dial(ctx context.Context, addr string) (*conn, error) {
	name, port, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	var blockedBy *Rule // the rule that blocked the last try
	for ctx.Err() == nil {
		changed := h.net.nextChange()
		h.gate.Pass(ctx.Done())
		target, err := h.findHost(name)
		if err != nil {
			return nil, err
		}
		rule, connected := h.connected(target)
		if connected {
			if err := h.waitRoundTrip(ctx, name); err != nil {
				return nil, err
			}
			if _, connected = h.connected(target); !connected {
				continue
			}
			if r := h.net.refused(h.name, target.name); r != nil {
				r.Hits.Add(1)
				return nil, syscall.ECONNREFUSED
			}
			return h.connect(target, port)
		}
		if rule != nil && rule != blockedBy {
			rule.Hits.Add(1)
		}
		blockedBy = rule
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
	return nil, context.Cause(ctx)
}

// findHost returns the machine with this name, or why nothing can be sent there.
func (h *Host) findHost(name string) (*Host, error) {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	target := h.net.hosts[name]
	switch {
	case h.net.closed:
		return nil, net.ErrClosed
	case h.down.Load():
		return nil, syscall.ENETDOWN
	case target == nil:
		return nil, fmt.Errorf("unknown machine %q", name)
	}
	return target, nil
}

// connected reports whether this machine and another can exchange packets now, and if not, which
// rule prevents it. The rule is nil if the other machine is down.
func (h *Host) connected(other *Host) (rule *Rule, open bool) {
	if rule = h.net.blocked(h.name, other.name); rule == nil {
		rule = h.net.blocked(other.name, h.name)
	}
	return rule, rule == nil && !other.down.Load()
}

// waitRoundTrip waits as long as a packet takes to the other machine and back.
func (h *Host) waitRoundTrip(ctx context.Context, name string) error {
	delay := h.net.delay(h.name, name, 0) + h.net.delay(name, h.name, 0)
	if delay <= 0 {
		return context.Cause(ctx)
	}
	timer := time.NewTimer(delay)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (h *Host) connect(target *Host, port string) (*conn, error) {
	target.mu.Lock()
	l := target.listeners[port]
	target.mu.Unlock()
	if l == nil {
		return nil, syscall.ECONNREFUSED
	}
	c := newConn(h, target, l.Addr())
	h.net.mu.Lock()
	closed := h.net.closed
	if !closed {
		h.net.conns[c] = struct{}{}
	}
	h.net.mu.Unlock()
	switch {
	case closed:
		return nil, net.ErrClosed
	case !l.enqueue(c.peer):
		c.breakBothEnds(syscall.ECONNREFUSED)
		return nil, syscall.ECONNREFUSED
	}
	return c, nil
}
