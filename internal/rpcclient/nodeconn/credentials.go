package nodeconn

import (
	"context"
	"net"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/credentials"
)

// watchingCreds wraps each raw connection, below TLS, so that a [Conn] can observe incoming data.
type watchingCreds struct {
	credentials.TransportCredentials
	conn *Conn
}

func (c watchingCreds) ClientHandshake(ctx context.Context, authority string, raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	dialed := time.Now()
	if t, ok := raw.(timedConn); ok {
		dialed = t.dialed
	}
	return c.TransportCredentials.ClientHandshake(ctx, authority, &watchedConn{Conn: raw, owner: c.conn, dialed: dialed})
}

func (c watchingCreds) Clone() credentials.TransportCredentials {
	return watchingCreds{c.TransportCredentials.Clone(), c.conn}
}

// watchedConn is one of the successive network connections that gRPC opens for a [Conn].
type watchedConn struct {
	net.Conn
	owner   *Conn
	dialed  time.Time
	gotData bool // data has arrived; only the reading goroutine uses it

	slowHandshake atomic.Bool // set until a probe shows whether the node is distant or was only busy
}

func (c *watchedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 {
		if !c.gotData {
			c.gotData = true
			c.onFirstData()
		}
		c.owner.received.Add(1)
	}
	return n, err
}

// onFirstData runs when the first bytes arrive. It derives the probe timeout from their delay, so that
// a distant or busy node gets more time to respond.
func (c *watchedConn) onFirstData() {
	probeTimeout := min(max(minProbeTimeout, 4*time.Since(c.dialed)), maxProbeTimeout)
	c.slowHandshake.Store(probeTimeout > minProbeTimeout)
	c.owner.probeTimeout.Store(int64(probeTimeout))
	c.owner.current.Store(c)
	c.owner.silent.Store(false)
}

func (c *watchedConn) Close() error {
	c.owner.current.CompareAndSwap(c, nil)
	return c.Conn.Close()
}

// A Dialer connects to an address.
type Dialer func(ctx context.Context, addr string) (net.Conn, error)

// Timed wraps a Dialer that performs its own handshake, so that the probe timeout includes the time
// spent dialing. The node's first bytes follow such a handshake immediately, and would not reveal its
// distance.
func Timed(dial Dialer) Dialer {
	return func(ctx context.Context, addr string) (net.Conn, error) {
		start := time.Now()
		conn, err := dial(ctx, addr)
		if err != nil {
			return nil, err
		}
		return timedConn{conn, start}, nil
	}
}

type timedConn struct {
	net.Conn
	dialed time.Time
}
