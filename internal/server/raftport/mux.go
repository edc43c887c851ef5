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

	"github.com/semanode/sema/internal/lib/network/connlimit"
	"github.com/semanode/sema/internal/lib/network/keepalive"
	"github.com/semanode/sema/internal/lib/system/errno"
	"github.com/semanode/sema/internal/lib/telemetry/ratelimit"
)

// StreamKind identifies the protocol that a connection between nodes carries.
type StreamKind byte

// The stream kinds. They are part of the wire protocol: append only.
const (
	RaftStream StreamKind = 1 // raft's own RPCs
	GRPCStream StreamKind = 2 // sema.v1, from node to node
	// GuestStream carries the discovery service, sema.v1.Door, for nodes that are not members yet. They
	// need not know the cluster ID.
	GuestStream StreamKind = 3
)

// MuxConfig configures a [Mux].
type MuxConfig struct {
	Listener net.Listener // owned by the Mux from now on
	// TLS, if set, is called before every handshake, so that renewed certificates and CAs take effect.
	// Only Certificates, RootCAs and VerifyConnection of the result are used. Both sides of every
	// connection must present a certificate that is signed by one of RootCAs and passes [identity.CheckNode].
	// TLS must be safe for concurrent use.
	TLS func() *tls.Config
	// Dial connects to another node's port. TCP if nil.
	Dial   func(ctx context.Context, addr string) (net.Conn, error)
	Logger hclog.Logger
	// Returning means that the node is a member that has restarted. Until [Mux.Admit], it rejects other
	// nodes with "starting" instead of "not a member".
	Returning bool
	// Claimed, if set, is called when a node of another cluster dials this node's member name, which
	// means that the other cluster lists it as a member. Close waits for it.
	Claimed func()
	// Dialed, if set, is called when a node opens a raft stream to a member before [Mux.Found]. It must not block.
	Dialed func(member string)
}

// Mux shares one port between raft and gRPC, so that a node has only one peer address to advertise and
// protect. It owns all of its inbound and outbound connections, and closes them in Close.
//
// It accepts discovery connections from the start, gRPC connections once the cluster ID is known
// ([Mux.Found]), and raft connections and all that name a member once the node is that member ([Mux.Admit]).
//
// It runs one goroutine that accepts connections, and one for each handshake. Close waits for them.
type Mux struct {
	cfg        MuxConfig
	streams    map[StreamKind]chan net.Conn // fixed after NewMux
	ctx        context.Context              // canceled by Close, with mu held
	cancel     context.CancelFunc
	pending    *connlimit.FIFO // connections that have not completed the handshake
	guests     *connlimit.FIFO
	handshakes chan struct{} // semaphore that limits the handshake goroutines
	log        *ratelimit.Logger
	wg         sync.WaitGroup

	mu      sync.Mutex
	cluster [16]byte // zero until Found is called
	member  string   // this node's member name; "" until Admit is called
	conns   map[*muxConn]struct{}
}

// NewMux returns a Mux that has started to accept connections.
func NewMux(cfg MuxConfig) *Mux {
	if cfg.Dial == nil {
		var dialer net.Dialer
		cfg.Dial = func(ctx context.Context, addr string) (net.Conn, error) { return dialer.DialContext(ctx, "tcp", addr) }
	}
	m := &Mux{
		cfg: cfg,
		streams: map[StreamKind]chan net.Conn{
			RaftStream: make(chan net.Conn), GRPCStream: make(chan net.Conn), GuestStream: make(chan net.Conn),
		},
		pending:    connlimit.NewFIFO(connlimit.MaxPending),
		guests:     connlimit.NewFIFO(maxGuests),
		handshakes: make(chan struct{}, maxHandshakes),
		log:        ratelimit.NewLogger(cfg.Logger),
		conns:      map[*muxConn]struct{}{},
	}
	m.ctx, m.cancel = context.WithCancel(context.Background())
	m.wg.Go(m.accept)
	return m
}

// Found sets the cluster ID. From then on, nodes of that cluster may open gRPC streams.
func (m *Mux) Found(cluster [16]byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.cluster = cluster
}

// Admit sets this node's member name and allows raft streams in both directions. Streams addressed to
// another member are rejected. Otherwise a node that took over a former member's address, or that lost
// its disk, could vote in that member's place.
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
	if m.isClosing() {
		m.mu.Unlock()
		return nil
	}
	m.cancel()
	conns := m.conns
	m.conns = nil
	m.mu.Unlock()

	err := m.cfg.Listener.Close()
	for c := range conns {
		_ = c.Conn.Close() // its reads and writes fail, so its user notices
	}
	m.wg.Wait()
	return err
}

// Dial opens a stream of the given kind to another node, which must be the named member unless member
// is "". If the node rejects the stream, the error gives the reason. Closing the Mux closes the
// connection.
func (m *Mux) Dial(ctx context.Context, kind StreamKind, addr, member string) (net.Conn, error) {
	cluster, self := m.self()
	if kind == RaftStream && self == "" {
		return nil, errors.New("this node is not a member of the cluster yet")
	}
	if kind == GRPCStream && cluster == [16]byte{} { // the peer would reject the stream and log a warning
		return nil, errors.New("this node has no cluster ID yet")
	}
	hello, err := encodeHello(kind, cluster, member)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(m.ctx, cancel)()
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
		_ = tracked.Close() // err is more informative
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
			if m.isClosing() { // check first, because the select below picks at random if both cases are ready
				return
			}
			select {
			case <-m.ctx.Done():
				return
			case <-time.After(backoff): // the error may be temporary, such as too many open files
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
			elem, evicted := m.pending.Add(conn)
			if evicted != nil {
				_ = evicted.Close() // its handshake fails, and logs that
			}
			m.wg.Go(func() { m.serve(conn, elem) })
		default: // connections arrive faster than evicted ones exit; real nodes will retry
			_ = conn.Close()
		}
	}
}

// serve performs the handshake and delivers the connection to the listener for its stream kind. Until
// the TLS handshake has succeeded (or the hello, without TLS), its memory use does not depend on what
// the peer sends.
func (m *Mux) serve(tracked *muxConn, elem *list.Element) {
	defer func() { <-m.handshakes }()
	conn, kind, err := m.serverHandshake(tracked)
	m.pending.Remove(elem)
	if err != nil {
		_ = tracked.Close()
		m.logRejection(tracked, err)
		return
	}
	if kind == GuestStream {
		elem, evicted := m.guests.Add(tracked)
		tracked.guest.Store(elem)
		if evicted != nil {
			_ = evicted.Close() // the discovery server gets a read error
		}
	}
	select {
	case m.streams[kind] <- conn:
	case <-m.ctx.Done():
	case <-time.After(handshakeTimeout): // this kind is not being accepted yet; the peer will retry
		_ = conn.Close()
	}
}

func (m *Mux) isClosing() bool { return m.ctx.Err() != nil }

func (m *Mux) logRejection(tracked *muxConn, err error) {
	if m.isClosing() {
		return
	}
	if errors.Is(err, ErrStarting) || errors.Is(err, codeErrors[codeNoMember]) {
		return // normal during startup; a node that fails to join logs the reason itself
	}
	if errors.Is(err, io.EOF) || errno.Is(err, syscall.ECONNRESET) || errno.Is(err, syscall.EPIPE) {
		return // the peer was killed or paused, or was only probing the port
	}
	m.log.Warn("rejected a connection to the raft port", "from", tracked.RemoteAddr(), "reason", err)
}

// track registers a connection so that Close closes it.
func (m *Mux) track(raw net.Conn) (*muxConn, error) {
	keepalive.Enable(raw)
	conn := &muxConn{Conn: raw, mux: m}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.isClosing() {
		_ = raw.Close()
		return nil, net.ErrClosed
	}
	m.conns[conn] = struct{}{}
	return conn, nil
}

type muxConn struct {
	net.Conn
	mux   *Mux
	guest atomic.Pointer[list.Element] // element in Mux.guests; nil for other stream kinds
}

func (c *muxConn) Close() error {
	c.mux.mu.Lock()
	delete(c.mux.conns, c)
	c.mux.mu.Unlock()
	if elem := c.guest.Load(); elem != nil {
		c.mux.guests.Remove(elem)
	}
	return c.Conn.Close()
}

type muxListener struct {
	mux    *Mux
	conns  <-chan net.Conn
	once   sync.Once
	closed chan struct{}
}

func (l *muxListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	case <-l.mux.ctx.Done():
		return nil, net.ErrClosed
	}
}

func (l *muxListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

func (l *muxListener) Addr() net.Addr { return l.mux.Addr() }
