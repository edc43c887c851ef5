package clientport

import (
	"container/list"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/semanode/sema/internal/network/connlimit"
	"github.com/semanode/sema/internal/network/keepalive"
)

// Listen returns a listener that bounds its connections. When there are too many, the origin with
// the most identified ones gives one up, and of the others the oldest goes.
func (p *Port) Listen(lis net.Listener) net.Listener {
	if p.maxConns == 0 {
		return lis
	}
	return &listener{Listener: lis, port: p, pending: connlimit.NewFIFO(min(p.maxConns, connlimit.MaxPending)),
		identified: connlimit.NewByOrigin(p.maxConns)}
}

type listener struct {
	net.Listener
	port       *Port
	pending    *connlimit.FIFO // not identified yet
	identified *connlimit.ByOrigin

	mu     sync.Mutex
	closed bool
}

// Close implements [net.Listener]. Connections that are not identified are closed too, as gRPC
// waits for their handshakes.
func (l *listener) Close() error {
	l.mu.Lock()
	l.closed = true
	l.mu.Unlock()
	err := l.Listener.Close()
	for conn := l.pending.Evict(); conn != nil; conn = l.pending.Evict() {
		_ = conn.Close() // whoever serves it sees it end
	}
	return err
}

// Accept implements [net.Listener].
func (l *listener) Accept() (net.Conn, error) {
	for {
		raw, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		if l.identified.Full(raw.RemoteAddr()) { // it would be refused after the handshake
			l.refuse(raw)
			continue
		}
		keepalive.Enable(raw)
		conn := &listenedConn{Conn: raw, listener: l}
		evicted, ok := l.add(conn)
		if !ok {
			_ = raw.Close()
			continue // the next Accept says that the listener is closed
		}
		if evicted != nil {
			_ = evicted.Close() // whoever serves it sees it end
			l.port.log.Warn("dropped client connection: too many unauthenticated connections", "from", evicted.RemoteAddr())
		}
		return conn, nil
	}
}

// add takes in a connection that is not identified, unless the listener is closed.
func (l *listener) add(conn *listenedConn) (evicted net.Conn, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return nil, false
	}
	conn.pending, evicted = l.pending.Add(conn)
	return evicted, true
}

// refuse closes a connection because there are too many identified ones.
func (l *listener) refuse(conn net.Conn) {
	_ = conn.Close() // whoever serves it sees it end
	l.port.log.Warn("dropped client connection: connection limit reached, and this address has the most",
		"from", conn.RemoteAddr(), "limit", fmt.Sprintf("%d connections; find out what opens them, or spread clients across the nodes", l.port.maxConns))
}

// listenedConn is a connection below TLS.
type listenedConn struct {
	net.Conn
	listener   *listener
	pending    *list.Element
	identified connlimit.Entry
	toHTTP     *HTTPConn // the connection above this one, from the handshake until gRPC lets go of it
}

// SetDeadline implements [net.Conn]. gRPC takes the deadline away when the handshakes, of TLS and
// HTTP/2, are over, and tells that in no other way. It also does so after the handshake has handed
// the connection away. Only then may the HTTP server have it, which sets deadlines of its own.
func (c *listenedConn) SetDeadline(t time.Time) error {
	err := c.Conn.SetDeadline(t)
	switch conn := c.toHTTP; {
	case !t.IsZero():
	case conn != nil:
		c.toHTTP = nil
		c.listener.port.http.hand(conn)
	case !c.listener.port.identities:
		c.identify()
	}
	return err
}

// identify counts the connection among the identified ones. It may be called again.
func (c *listenedConn) identify() {
	c.listener.pending.Remove(c.pending)
	if evicted := c.listener.identified.Add(&c.identified, c); evicted != nil {
		c.listener.refuse(evicted)
	}
}

// Close implements [net.Conn].
func (c *listenedConn) Close() error {
	c.listener.pending.Remove(c.pending)
	c.listener.identified.Remove(&c.identified)
	return c.Conn.Close()
}
