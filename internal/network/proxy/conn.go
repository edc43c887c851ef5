package proxy

import (
	"context"
	"net"
	"slices"
	"time"
)

// headStart is how long a duplicated request is delayed, so that the target handles its copy first.
const headStart = 300 * time.Millisecond

type direction int

const (
	request direction = iota
	response
)

type conn struct {
	proxy          *Proxy
	client, server net.Conn
	mirror         *mirror
	ctx            context.Context
	close          context.CancelFunc
}

func newConn(p *Proxy, client, server net.Conn) *conn {
	c := &conn{proxy: p, client: client, server: server, mirror: &mirror{proxy: p}}
	c.ctx, c.close = context.WithCancel(p.ctx)
	return c
}

// ports returns the ports of the connection that the client dialed.
func (c *conn) ports() (from, to int) {
	return c.client.RemoteAddr().(*net.TCPAddr).Port, c.client.LocalAddr().(*net.TCPAddr).Port
}

// run forwards data until either side, or the proxy, closes the connection.
func (c *conn) run() {
	c.proxy.wg.Go(func() { c.pump(request, c.client, c.server) })
	c.proxy.wg.Go(func() { c.pump(response, c.server, c.client) })
	<-c.ctx.Done()
	_ = c.client.Close()
	_ = c.server.Close()
}

func (c *conn) pump(dir direction, from, to net.Conn) {
	defer c.close()
	buf := make([]byte, 32<<10)
	for {
		n, readErr := from.Read(buf)
		if dir == request && c.proxy.rejectHTTP2.Load() && isHTTP2(buf[:n]) {
			c.reject()
			return
		}
		data := c.apply(dir, buf[:n]) // also at the end of the stream, because a partition hides that too
		if c.ctx.Err() != nil {
			return
		}
		if _, err := to.Write(data); err != nil || readErr != nil {
			return
		}
	}
}

// apply subjects one read to the current fault and returns the data to deliver.
func (c *conn) apply(dir direction, data []byte) []byte {
	if dir == request && c.proxy.record {
		c.mirror.record(data)
	}
	switch action, healed := c.proxy.decide(c, dir, data); {
	case action == Stall:
		select {
		case <-healed:
		case <-c.ctx.Done():
		}
	case action == Delay:
		select {
		case <-time.After(Latency):
		case <-healed:
		case <-c.ctx.Done():
		}
	case action == Duplicate && dir == request:
		c.mirror.flush()
		time.Sleep(headStart)
	case action == Duplicate && dir == response:
		return slices.Repeat(data, 2)
	}
	return data
}
