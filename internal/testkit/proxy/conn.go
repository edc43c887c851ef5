package proxy

import (
	"context"
	"net"
	"slices"
	"time"
)

// headStart is how long a duplicated request is delayed, so that the target handles its copy first.
const headStart = 300 * time.Millisecond

// maxInTransit limits the reads that are held back in each direction of a connection. The sender then has to wait.
const maxInTransit = 256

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

// segment is one read on its way through the proxy.
type segment struct {
	data  []byte
	holds []hold
}

// hold keeps a segment back until either channel is ready.
type hold struct {
	healed <-chan struct{}
	due    <-chan time.Time // nil for a stall
}

// pump continues to read while earlier data is held back, so that delays do not accumulate.
func (c *conn) pump(dir direction, from, to net.Conn) {
	transit := make(chan segment, maxInTransit)
	defer close(transit)
	c.proxy.wg.Go(func() { c.deliver(transit, to) })
	buf := make([]byte, 32<<10)
	for {
		n, err := from.Read(buf)
		if dir == request && c.proxy.rejectHTTP2.Load() && isHTTP2(buf[:n]) {
			c.reject()
			return
		}
		select {
		case transit <- c.apply(dir, buf[:n]): // also at the end of the stream, because a partition hides that too
		case <-c.ctx.Done():
			return
		}
		if err != nil {
			return
		}
	}
}

// apply subjects one read to the current faults.
func (c *conn) apply(dir direction, data []byte) segment {
	if dir == request && c.proxy.record {
		c.mirror.record(data)
	}
	s := segment{data: slices.Clone(data)}
	for _, in := range c.proxy.injections() {
		switch action := in.decide(c, dir, data); {
		case action == Stall:
			s.holds = append(s.holds, hold{healed: in.healed})
		case action == Delay:
			s.holds = append(s.holds, hold{healed: in.healed, due: time.After(in.fault.Latency)})
		case action == Duplicate && dir == request:
			c.mirror.flush()
			s.holds = append(s.holds, hold{due: time.After(headStart)})
		case action == Duplicate && dir == response:
			s.data = slices.Repeat(data, 2)
		}
	}
	return s
}

// deliver writes the segments in order, and then closes the connection.
func (c *conn) deliver(transit <-chan segment, to net.Conn) {
	defer c.close()
	for s := range transit {
		for _, h := range s.holds {
			select {
			case <-h.healed:
			case <-h.due:
			case <-c.ctx.Done():
			}
		}
		if c.ctx.Err() != nil {
			return
		}
		if _, err := to.Write(s.data); err != nil {
			return
		}
	}
}
