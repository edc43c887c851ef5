package consensus

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema/internal/failpoint"
)

// streamLayer gives raft its connections, over the port that it shares with gRPC. It implements [raft.StreamLayer].
type streamLayer struct {
	net.Listener
	cfg         TransportConfig
	disconnects *disconnects
}

// Accept implements [net.Listener].
func (s streamLayer) Accept() (net.Conn, error) {
	conn, err := s.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &incomingConn{Conn: conn, timeout: s.patience(), disconnects: s.disconnects}, nil
}

// patience is how long another node may take for what members do at once.
func (s streamLayer) patience() time.Duration { return max(2*time.Second, 2*s.cfg.ElectionTimeout) }

// Dial implements [raft.StreamLayer]. It gives up long before raft would: a node may be starting at another address,
// as pods of Kubernetes do, and is found there only by the next attempt.
func (s streamLayer) Dial(addr raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), min(timeout, s.patience()))
	defer cancel()
	member, hostPort := splitMemberAddress(addr)
	return s.cfg.DialMember(ctx, hostPort, member)
}

// Addr implements [net.Listener].
func (s streamLayer) Addr() net.Addr { return configuredAddr(s.cfg.Address) }

// configuredAddr is an address exactly as it was configured. A host name is not resolved.
type configuredAddr string

func (configuredAddr) Network() string  { return "tcp" }
func (a configuredAddr) String() string { return string(a) }

// incomingConn is a connection that another node has opened. When this node closes it while stopping, raft reads the
// end of the stream instead of an error, which it would log for each connection.
//
// Once a request has begun to arrive, the rest must follow within the timeout, or the connection is closed: the
// sender may have been stopped. Between an answer and the next request any time may pass.
type incomingConn struct {
	net.Conn
	timeout     time.Duration
	disconnects *disconnects
	inRequest   bool // something was read since the last answer
	hasDeadline bool // for reading
}

func (c *incomingConn) Read(b []byte) (int, error) {
	if c.inRequest && !failpoint.On(failpoint.SnapshotsLate) {
		c.hasDeadline = true
		_ = c.SetReadDeadline(time.Now().Add(c.timeout)) // if this fails, so does Read
	}
	n, err := c.Conn.Read(b)
	c.inRequest = true
	if errors.Is(err, os.ErrDeadlineExceeded) {
		err = errors.Join(fmt.Errorf("no data received for %v in the middle of a request", c.timeout), c.Close())
	}
	switch {
	case errors.Is(err, net.ErrClosed):
		err = io.EOF
	case err != nil:
		c.disconnects.note()
	}
	return n, err
}

// Write sends an answer, after which the next request may take any time.
func (c *incomingConn) Write(b []byte) (int, error) {
	if c.inRequest = false; c.hasDeadline {
		c.hasDeadline = false
		_ = c.SetReadDeadline(time.Time{})
	}
	return c.Conn.Write(b)
}

// disconnects records when a connection that another node had opened was closed.
type disconnects struct {
	last atomicTime
	news chan struct{} // holds one token when a connection was closed
}

func newDisconnects() *disconnects { return &disconnects{news: make(chan struct{}, 1)} }

func (d *disconnects) note() {
	d.last.setNow()
	select {
	case d.news <- struct{}{}:
	default:
	}
}

func (d *disconnects) since(t time.Time) bool {
	last, ok := d.last.get()
	return ok && last.After(t)
}
