package nodeconn

import (
	"context"
	"net"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/credentials"
)

// watchingCreds show a [Conn] what comes in, below TLS.
type watchingCreds struct {
	credentials.TransportCredentials
	conn *Conn
}

// ClientHandshake implements [credentials.TransportCredentials].
func (c watchingCreds) ClientHandshake(ctx context.Context, authority string, raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	dialed := time.Now()
	if t, ok := raw.(timedConn); ok {
		dialed = t.dialed
	}
	return c.TransportCredentials.ClientHandshake(ctx, authority, &watchedConn{Conn: raw, owner: c.conn, dialed: dialed})
}

// Clone implements [credentials.TransportCredentials].
func (c watchingCreds) Clone() credentials.TransportCredentials {
	return watchingCreds{c.TransportCredentials.Clone(), c.conn}
}

// watchedConn is one of the connections that gRPC makes for a [Conn], one after the other.
type watchedConn struct {
	net.Conn
	owner  *Conn
	dialed time.Time
	spoken bool // something has come in; of the goroutine that reads

	slowGreeting atomic.Bool // until the node is asked, which shows whether it is far away or was only busy
}

// Read implements [net.Conn].
func (c *watchedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 {
		if !c.spoken {
			c.spoken = true
			c.greeted()
		}
		c.owner.received.Add(1)
	}
	return n, err
}

// greeted is called when the first bytes come in. A node that is far away or busy takes long to
// send them, and is given more time to answer later.
func (c *watchedConn) greeted() {
	patience := min(max(minPatience, 4*time.Since(c.dialed)), maxPatience)
	c.slowGreeting.Store(patience > minPatience)
	c.owner.patience.Store(int64(patience))
	c.owner.current.Store(c)
	c.owner.silent.Store(false)
}

// Close implements [net.Conn].
func (c *watchedConn) Close() error {
	c.owner.current.CompareAndSwap(c, nil)
	return c.Conn.Close()
}

// A Dialer connects to an address.
type Dialer func(ctx context.Context, addr string) (net.Conn, error)

// Timed is for a Dialer that shakes hands with the node before it returns. A node greets at once
// after that, so how far away it is shows only if the time is taken from the beginning.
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
