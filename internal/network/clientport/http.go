package clientport

import (
	"crypto/tls"
	"net"
	"sync"

	"google.golang.org/grpc/credentials"
)

// HTTPConn is the connection of a client that speaks HTTP/1.1, above TLS. There is one request at a time, so the limits
// of [Conn] for what a client has open do not matter.
type HTTPConn struct {
	*Conn
	auth credentials.AuthInfo // what the client has shown in the handshake
}

// Read implements [net.Conn].
func (c *HTTPConn) Read(b []byte) (int, error) { return c.readPeeked(b) }

// TLS returns the state of the connection's TLS, nil if it has none.
func (c *HTTPConn) TLS() *tls.ConnectionState {
	if info, ok := c.auth.(credentials.TLSInfo); ok {
		return &info.State
	}
	return nil
}

// Requested says that the client has sent the headers of a request. Without access control it is identified by that, as
// a client of gRPC is by its handshake.
func (c *HTTPConn) Requested() {
	if !c.port.identities {
		c.Identify()
	}
}

// httpListener has the connections of clients that speak HTTP/1.1.
type httpListener struct {
	conns  chan *HTTPConn
	once   sync.Once
	closed chan struct{}
}

// HTTP returns a listener that accepts an [HTTPConn] for each client of any listener of the port that speaks HTTP/1.1.
// It is nil without [Config].HTTP.
func (p *Port) HTTP() net.Listener {
	if p.http == nil {
		return nil
	}
	return p.http
}

// Accept implements [net.Listener].
func (l *httpListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close implements [net.Listener].
func (l *httpListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

// Addr implements [net.Listener]. There is no single one.
func (l *httpListener) Addr() net.Addr { return &net.TCPAddr{} }

// hand gives a connection to whoever accepts, or closes it if nobody does any more.
func (l *httpListener) hand(conn *HTTPConn) {
	select {
	case l.conns <- conn:
	case <-l.closed:
		_ = conn.Close()
	}
}

// http2Preface is how connections of HTTP/2 begin. No request of HTTP/1.1 does, but all of those begin with a letter.
const http2Preface = "PRI"

// speaksHTTP reports whether a client speaks HTTP/1.1. It may have said so in the TLS handshake. Otherwise its first
// bytes tell, and this waits for them. What is neither, such as TLS where none is spoken, is left to gRPC: it hangs up at
// once, while a server for HTTP/1.1 would wait for the end of a line.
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
	letter := 'A' <= first[0] && first[0] <= 'Z' || 'a' <= first[0] && first[0] <= 'z'
	return letter && string(first) != http2Preface, nil
}

// readPeeked reads from the connection below, after what speaksHTTP has read.
func (c *Conn) readPeeked(b []byte) (int, error) {
	if len(c.peeked) == 0 {
		return c.Conn.Read(b)
	}
	n := copy(b, c.peeked)
	c.peeked = c.peeked[n:]
	return n, nil
}
