package memnet

import (
	"io"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/semanode/sema/internal/lib/wakeup"
)

// conn is one end of a connection. The data in flight is in two streams, one for each direction.
type conn struct {
	host  *Host
	peer  *conn
	local Addr
	in    *stream // what the peer sends

	once      sync.Once
	closed    chan struct{} // closed by Close of this end
	forgotten atomic.Bool   // the machine was restarted, so this end no longer exists

	readMu, writeMu             abortableMutex
	readDeadline, writeDeadline deadline
}

// newConn returns the dialling end.
func newConn(from, to *Host, addr net.Addr) *conn {
	end := func(h, other *Host, local Addr) *conn {
		return &conn{host: h, local: local, in: newStream(other, h), closed: make(chan struct{}),
			readMu: make(abortableMutex, 1), writeMu: make(abortableMutex, 1)}
	}
	a := end(from, to, from.freeAddr())
	b := end(to, from, Addr(addr.String()))
	a.peer = b
	b.peer = a
	return a
}

func (c *conn) Read(p []byte) (int, error) {
	n, err := c.read(p)
	if err != nil && err != io.EOF {
		err = c.err("read", err)
	}
	return n, err
}

func (c *conn) read(p []byte) (int, error) {
	if !c.readMu.lock(c.closed) {
		return 0, net.ErrClosed
	}
	defer c.readMu.unlock()
	for {
		c.host.gate.Pass(c.closed)
		if err := c.usable(&c.readDeadline); err != nil || len(p) == 0 {
			return 0, err
		}
		n, due, err := c.in.take(p)
		if err == syscall.ECONNRESET {
			c.breakBothEnds(err)
		}
		if n > 0 || err != nil {
			return n, err
		}
		c.readDeadline.wait(c.in.readable, due)
	}
}

func (c *conn) Write(p []byte) (int, error) {
	n, err := c.write(p)
	if err != nil {
		err = c.err("write", err)
	}
	return n, err
}

func (c *conn) write(p []byte) (written int, err error) {
	if !c.writeMu.lock(c.closed) {
		return 0, net.ErrClosed
	}
	defer c.writeMu.unlock()
	for {
		c.host.gate.Pass(c.closed)
		if err := c.usable(&c.writeDeadline); err != nil {
			return written, err
		}
		n, due, err := c.peer.in.put(p[written:])
		if written += n; err != nil || written == len(p) {
			return written, err
		}
		c.writeDeadline.wait(c.peer.in.writable, due)
	}
}

// usable returns why this end cannot be used now.
func (c *conn) usable(d *deadline) error {
	switch {
	case c.isClosed():
		return net.ErrClosed
	case c.forgotten.Load():
		return syscall.ECONNRESET
	}
	return d.passed()
}

func (c *conn) isClosed() bool {
	select {
	case <-c.closed:
		return true
	default:
		return false
	}
}

func (c *conn) err(op string, err error) error {
	return &net.OpError{Op: op, Net: "mem", Source: c.local, Addr: c.peer.local, Err: err}
}

// Close implements [net.Conn]. The peer reads what was sent before, and then io.EOF, once the link
// lets it pass. If this machine is down, nothing reaches the peer.
func (c *conn) Close() error {
	c.once.Do(func() {
		close(c.closed)
		closeArrives := c.peer.in.finish()
		c.in.abandon(closeArrives) // so that the peer's writes do not block on a full window
		c.forgetIfOver()
	})
	return nil
}

// drop ends the connection at this end, as a restart of the machine does. The peer gets ECONNRESET
// as soon as the link lets it pass.
func (c *conn) drop() {
	c.forgotten.Store(true)
	c.peer.in.reset()
	c.in.abandon(time.Time{})
	c.forgetIfOver()
}

// breakBothEnds makes both ends return err at once.
func (c *conn) breakBothEnds(err error) {
	c.in.fail(err)
	c.peer.in.fail(err)
	c.forget()
}

// forgetIfOver stops tracking the connection once both ends are gone. Each end marks itself before it
// checks the other, so at least one of them sees both marks.
func (c *conn) forgetIfOver() {
	gone := func(c *conn) bool { return c.isClosed() || c.forgotten.Load() }
	if gone(c) && gone(c.peer) {
		c.forget()
	}
}

func (c *conn) forget() {
	n := c.host.net
	n.mu.Lock()
	delete(n.conns, c)
	delete(n.conns, c.peer)
	n.mu.Unlock()
}

func (c *conn) LocalAddr() net.Addr { return c.local }

func (c *conn) RemoteAddr() net.Addr { return c.peer.local }

func (c *conn) SetDeadline(t time.Time) error {
	_ = c.SetReadDeadline(t) // cannot fail
	return c.SetWriteDeadline(t)
}

func (c *conn) SetReadDeadline(t time.Time) error {
	if c.readDeadline.set(t) {
		wakeup.Signal(c.in.readable)
	}
	return nil
}

func (c *conn) SetWriteDeadline(t time.Time) error {
	if c.writeDeadline.set(t) {
		wakeup.Signal(c.peer.in.writable)
	}
	return nil
}
