package clientport

import (
	"crypto/tls"
	"net"
	"sync"

	"google.golang.org/grpc/credentials"
)

// HTTPConn is an HTTP/1.1 connection, above TLS. It carries one request at a time, so it does not need
// the limits of [Conn] on open calls.
type HTTPConn struct {
	*Conn
	auth credentials.AuthInfo // credentials from the handshake
}

// Read implements [net.Conn].
func (c *HTTPConn) Read(b []byte) (int, error) { return c.readPeeked(b) }

// TLS returns the connection's TLS state, or nil without TLS.
func (c *HTTPConn) TLS() *tls.ConnectionState {
	if info, ok := c.auth.(credentials.TLSInfo); ok {
		return &info.State
	}
	return nil
}

// Requested records that the client has sent the headers of a request. Without access control, that
// counts as authentication, as the handshake does for a gRPC client.
func (c *HTTPConn) Requested() {
	if !c.port.identities {
		c.Identify()
	}
}

// httpListener delivers the HTTP/1.1 connections.
type httpListener struct {
	conns  chan *HTTPConn
	once   sync.Once
	closed chan struct{}
}

// HTTP returns a listener that yields an [HTTPConn] for each HTTP/1.1 client of any of the port's
// listeners. It returns nil unless [Config].HTTP is set.
func (p *Port) HTTP() net.Listener {
	if p.http == nil {
		return nil
	}
	return p.http
}

func (l *httpListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *httpListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

// Addr implements [net.Listener]. The address is empty, because connections may come from several
// listeners.
func (l *httpListener) Addr() net.Addr { return &net.TCPAddr{} }

// deliver passes a connection to Accept, or closes it if the listener is closed.
func (l *httpListener) deliver(conn *HTTPConn) {
	select {
	case l.conns <- conn:
	case <-l.closed:
		_ = conn.Close()
	}
}

// http2Preface is the start of every HTTP/2 connection. HTTP/1.1 requests also start with a letter, but
// never with this text.
const http2Preface = "PRI"

// speaksHTTP reports whether the client uses HTTP/1.1. It relies on ALPN if possible, and otherwise
// waits for the first bytes. Anything else, such as TLS on a plaintext port, is left to gRPC, which
// disconnects immediately, whereas an HTTP/1.1 server would wait for the end of a line.
func (c *Conn) speaksHTTP(info credentials.AuthInfo) (bool, error) {
	if tls, ok := info.(credentials.TLSInfo); ok && tls.State.NegotiatedProtocol != "" {
		return tls.State.NegotiatedProtocol != "h2", nil
	}
	first := make([]byte, len(http2Preface))
	for len(c.peeked) < len(first) {
		n, err := c.Conn.Read(first[len(c.peeked):])
		if c.peeked = first[:len(c.peeked)+n]; err != nil && len(c.peeked) < len(first) {
			return false, err
		}
	}
	letter := ('A' <= first[0] && first[0] <= 'Z') || ('a' <= first[0] && first[0] <= 'z')
	return letter && string(first) != http2Preface, nil
}

// readPeeked reads from the underlying connection, starting with the bytes that speaksHTTP consumed.
func (c *Conn) readPeeked(b []byte) (int, error) {
	if len(c.peeked) == 0 {
		return c.Conn.Read(b)
	}
	n := copy(b, c.peeked)
	c.peeked = c.peeked[n:]
	return n, nil
}
