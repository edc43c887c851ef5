// Package raftport implements the port at which the nodes of a cluster reach each other. [Mux]
// shares it between raft and the calls that nodes pass on. It accepts only nodes of the same
// cluster and, with TLS, only those that have the certificate of a node.
package raftport

import (
	"container/list"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/semanode/sema/internal/network/connlimit"
	"github.com/semanode/sema/internal/network/keepalive"
	"github.com/semanode/sema/internal/telemetry/ratelimit"
)

// StreamKind is what a connection between nodes is used for.
type StreamKind byte

// The kinds of streams. Numbers are on the wire: append only.
const (
	RaftStream StreamKind = 1 // raft's own RPCs
	GRPCStream StreamKind = 2 // sema.v1, from node to node
	// GuestStream is sema.v1.Door, for nodes that are not members yet. They need not know
	// the cluster's id.
	GuestStream StreamKind = 3
)

// MuxConfig configures a [Mux].
type MuxConfig struct {
	Listener net.Listener // owned by the Mux from now on
	// TLS, if set, is called before every handshake, so that renewed certificates and authorities
	// are used. Only Certificates, RootCAs and VerifyConnection of its answer count: both sides of
	// every connection must show a certificate that is signed by one of RootCAs and that
	// [CheckNode] accepts. It is called by many goroutines.
	TLS func() *tls.Config
	// Dial connects to another node's port. TCP if nil.
	Dial   func(ctx context.Context, addr string) (net.Conn, error)
	Logger hclog.Logger
	// Returning means that the node is already a member and was restarted. Until [Mux.Admit], it
	// answers other nodes that it is starting, instead of that it is no member.
	Returning bool
	// Claimed, if set, is called when a node of another cluster takes this one for a member of
	// its own cluster, by the name that it has here. It must not block.
	Claimed func()
}

// Mux shares one port between raft and gRPC, so that a node has one address for the others and
// one to protect. It owns every connection that was made through it, in either direction, and
// closes them all with itself.
//
// It serves guests from the beginning, nodes of its cluster as soon as it knows its cluster
// ([Mux.Found]), and raft when the node is a member of it ([Mux.Admit]).
//
// Goroutines: one that accepts, and one for the handshake of each connection. Close waits for them.
type Mux struct {
	cfg        MuxConfig
	streams    map[StreamKind]chan net.Conn // fixed after NewMux
	closing    chan struct{}
	dialing    context.Context // ends with the Mux
	stopDials  context.CancelFunc
	pending    *connlimit.FIFO // before or in the handshake
	guests     *connlimit.FIFO
	handshakes chan struct{} // holds a token for each goroutine
	log        *ratelimit.Logger
	wg         sync.WaitGroup

	mu      sync.Mutex
	cluster [16]byte // zero: not known yet
	member  string   // as which this node is a member; "": it is not, as far as it knows
	conns   map[*muxConn]struct{}
	closed  bool
}

// NewMux starts to accept connections.
func NewMux(cfg MuxConfig) *Mux {
	if cfg.Dial == nil {
		var dialer net.Dialer
		cfg.Dial = func(ctx context.Context, addr string) (net.Conn, error) { return dialer.DialContext(ctx, "tcp", addr) }
	}
	m := &Mux{
		cfg:        cfg,
		streams:    map[StreamKind]chan net.Conn{RaftStream: make(chan net.Conn), GRPCStream: make(chan net.Conn), GuestStream: make(chan net.Conn)},
		closing:    make(chan struct{}),
		pending:    connlimit.NewFIFO(connlimit.MaxPending),
		guests:     connlimit.NewFIFO(maxGuests),
		handshakes: make(chan struct{}, maxHandshakes),
		log:        ratelimit.NewLogger(cfg.Logger),
		conns:      map[*muxConn]struct{}{},
	}
	m.dialing, m.stopDials = context.WithCancel(context.Background())
	m.wg.Go(m.accept)
	return m
}

// Found sets the id of the cluster. From then on, other nodes of the cluster may connect, and not
// only guests.
func (m *Mux) Found(cluster [16]byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.cluster = cluster
}

// Admit allows streams of raft in both directions, and sets the name under which this node is a
// member. Streams to another member are refused. Otherwise a node that has the address of a former
// member, or that lost its disk, could vote in that member's place.
func (m *Mux) Admit(member string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.member = member
}

func (m *Mux) self() (cluster [16]byte, member string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.cluster, m.member
}

// Close closes the listener and every connection, and waits. It is idempotent.
func (m *Mux) Close() error {
	m.mu.Lock()
	if m.closed {
		m.mu.Unlock()
		return nil
	}
	m.closed = true
	conns := m.conns
	m.conns = nil
	close(m.closing)
	m.mu.Unlock()
	m.stopDials()
	err := m.cfg.Listener.Close()
	for c := range conns {
		_ = c.Conn.Close() // its reads and writes fail, so its user notices
	}
	m.wg.Wait()
	return err
}

// Dial connects to another node for one kind of stream. The node must be that member, unless
// member is "". An error says why the node refused. The connection ends with the Mux.
func (m *Mux) Dial(ctx context.Context, kind StreamKind, addr, member string) (net.Conn, error) {
	cluster, self := m.self()
	if kind == RaftStream && self == "" {
		return nil, errors.New("this node is not a member of the cluster yet")
	}
	if kind == GRPCStream && cluster == [16]byte{} { // the other one would refuse it, and log that as a mistake
		return nil, errors.New("this node has no cluster ID yet")
	}
	hello, err := appendHello(nil, kind, cluster, member)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(m.dialing, cancel)()
	raw, err := m.cfg.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	tracked, err := m.track(raw)
	if err != nil {
		return nil, err
	}
	conn, err := m.clientHandshake(ctx, tracked, hello)
	if err != nil {
		_ = tracked.Close() // err says what went wrong
		return nil, fmt.Errorf("node at %s: %w", addr, err)
	}
	return conn, nil
}

// Listener returns the listener for one kind of stream. Closing it leaves the port open for the
// other kinds; closing the Mux closes it.
func (m *Mux) Listener(kind StreamKind) net.Listener {
	return &muxListener{mux: m, conns: m.streams[kind], closed: make(chan struct{})}
}

// Addr returns the address of the shared port.
func (m *Mux) Addr() net.Addr { return m.cfg.Listener.Addr() }

func (m *Mux) accept() {
	for backoff := 5 * time.Millisecond; ; {
		raw, err := m.cfg.Listener.Accept()
		if err != nil {
			if m.isClosing() { // first, because the select below takes either case if both are ready
				return
			}
			select {
			case <-m.closing:
				return
			case <-time.After(backoff): // it may pass, as when too many files are open
				m.log.Warn("cannot accept connections from other nodes", "error", err)
				backoff = min(2*backoff, time.Second)
				continue
			}
		}
		backoff = 5 * time.Millisecond
		conn, err := m.track(raw)
		if err != nil {
			return // the Mux is closed
		}
		select {
		case m.handshakes <- struct{}{}:
			place, evicted := m.pending.Add(conn)
			if evicted != nil {
				_ = evicted.Close() // its handshake fails, and logs that
			}
			m.wg.Go(func() { m.serve(conn, place) })
		default: // connections come faster than those that were evicted end; nodes try again
			_ = conn.Close()
		}
	}
}

// serve does the handshake of a connection, and passes the connection on to the listener for its
// kind of stream. Until the TLS handshake has succeeded (or the hello, without TLS), the memory
// that it allocates does not depend on what the other side sends.
func (m *Mux) serve(tracked *muxConn, place *list.Element) {
	defer func() { <-m.handshakes }()
	conn, kind, err := m.serverHandshake(tracked)
	m.pending.Remove(place)
	if err != nil {
		_ = tracked.Close()
		m.logRefusal(tracked, err)
		return
	}
	if kind == GuestStream {
		place, evicted := m.guests.Add(tracked)
		if tracked.guest.Store(place); evicted != nil {
			_ = evicted.Close() // the server of guests sees it end
		}
	}
	select {
	case m.streams[kind] <- conn:
	case <-m.closing:
	case <-time.After(handshakeTimeout): // nobody accepts this kind yet: the other node tries again
		_ = conn.Close()
	}
}

func (m *Mux) isClosing() bool {
	select {
	case <-m.closing:
		return true
	default:
		return false
	}
}

func (m *Mux) logRefusal(tracked *muxConn, err error) {
	if m.isClosing() {
		return
	}
	if errors.Is(err, refusals[codeStarting]) || errors.Is(err, refusals[codeNoMember]) {
		return // usual while a cluster starts; if this node stays outside, it logs why
	}
	if errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE) {
		return // it has hung up: it was killed or paused, or only looked whether this process listens
	}
	m.log.Warn("rejected a connection to the raft port", "from", tracked.RemoteAddr(), "reason", err)
}

// track makes Close close the connection, too.
func (m *Mux) track(raw net.Conn) (*muxConn, error) {
	keepalive.Enable(raw)
	conn := &muxConn{Conn: raw, mux: m}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		_ = raw.Close()
		return nil, net.ErrClosed
	}
	m.conns[conn] = struct{}{}
	return conn, nil
}

type muxConn struct {
	net.Conn
	mux   *Mux
	guest atomic.Pointer[list.Element] // its place among the guests; nil: it is none
}

// Close implements [net.Conn].
func (c *muxConn) Close() error {
	c.mux.mu.Lock()
	delete(c.mux.conns, c)
	c.mux.mu.Unlock()
	if place := c.guest.Load(); place != nil {
		c.mux.guests.Remove(place)
	}
	return c.Conn.Close()
}

type muxListener struct {
	mux    *Mux
	conns  <-chan net.Conn
	once   sync.Once
	closed chan struct{}
}

// Accept implements [net.Listener].
func (l *muxListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	case <-l.mux.closing:
		return nil, net.ErrClosed
	}
}

// Close implements [net.Listener].
func (l *muxListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

// Addr implements [net.Listener].
func (l *muxListener) Addr() net.Addr { return l.mux.Addr() }
