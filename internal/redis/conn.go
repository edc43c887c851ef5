package redis

import (
	"container/list"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"time"

	"github.com/semanode/sema/internal/redis/resp"
)

const (
	// authTimeout and maxAuthCommands limit a connection until it authenticates.
	authTimeout     = 30 * time.Second
	maxAuthCommands = 32
	// writeTimeout limits the wait for a client that does not read. A connection buffers only one reply.
	writeTimeout = 10 * time.Second
	// lingerTimeout limits the wait for a client to read the last reply and close.
	lingerTimeout = time.Second
	// maxIdleBuffer is the largest reply buffer that a connection keeps.
	maxIdleBuffer = 4 << 10
)

var authLimits = resp.Limits{MaxArgs: 10, MaxBytes: 4 << 10}

// conn is a client's connection. One goroutine, the executor, runs its commands in order. After authentication
// another one reads ahead, so that it notices at once when the client closes the connection. Commands that have
// not been sent to the cluster are then dropped, because a late DEL would release the next holder's lock.
type conn struct {
	net.Conn
	server  *Server
	id      int64
	ctx     context.Context // canceled when the connection closes
	cancel  context.CancelFunc
	queue   queue
	pending *list.Element // in server.unauthenticated

	// Only the executor uses these fields.
	authenticated bool
	protocol      resp.Protocol
	db            int
	name          string
	closing       bool // the next reply is the last
	buffer        []byte
}

func newConn(s *Server, socket net.Conn, id int64) *conn {
	c := &conn{Conn: socket, server: s, id: id, authenticated: s.config.Password == "", protocol: resp.RESP2}
	c.ctx, c.cancel = context.WithCancel(s.ctx)
	c.queue.total, c.queue.signal = &s.queuedBytes, make(chan struct{}, 1)
	return c
}

// serve runs the connection until it ends, and closes it.
func (c *conn) serve() {
	closed := make(chan struct{})
	context.AfterFunc(c.ctx, func() {
		abort(c.Conn)
		c.queue.wake()
		close(closed)
	})
	defer func() {
		c.cancel()
		<-closed
	}()

	reader := resp.NewReader(c.Conn, resp.Limits{})
	if !c.authenticated && !c.authenticate(reader) {
		return
	}
	read := make(chan struct{})
	go func() {
		defer close(read)
		defer c.cancel()
		c.readCommands(reader)
	}()
	c.runCommands()
	if !c.linger() {
		c.cancel()
	}
	<-read
	c.queue.drop()
}

// authenticate runs commands, within small limits, until one authenticates the client. It reports whether to
// continue with the connection.
func (c *conn) authenticate(reader *resp.Reader) bool {
	defer c.server.endAuthentication(c)
	reader.Limits = authLimits
	_ = c.SetDeadline(time.Now().Add(authTimeout)) // fails only if the connection is closed, as the read then does
	for count := 1; !c.authenticated && !c.closing; count++ {
		args, err := reader.ReadCommand()
		var reply resp.Value
		if err == nil {
			reply = c.execute(args)
			c.closing = c.closing || count == maxAuthCommands && !c.authenticated
		} else if failure := c.protocolFailure(err); failure != "" {
			reply, c.closing = resp.Error(failure), true
		} else {
			return false
		}
		if !c.send(reply) {
			return false
		}
	}
	if c.closing {
		if c.linger() {
			discard(c.Conn)
		}
		return false
	}
	reader.Limits = resp.Limits{}
	return c.SetDeadline(time.Time{}) == nil
}

// protocolFailure returns the error reply for a failed read, or "" if the connection itself failed.
func (c *conn) protocolFailure(err error) string {
	var invalid *resp.ProtocolError
	if !errors.As(err, &invalid) {
		return ""
	}
	c.server.metrics.limited("request")
	return "ERR " + invalid.Error()
}

// readCommands fills the queue, and returns when the connection closes.
func (c *conn) readCommands(reader *resp.Reader) {
	for {
		args, err := reader.ReadCommand()
		if err != nil {
			failure := c.protocolFailure(err)
			if failure == "" {
				return
			}
			c.queue.fail(failure)
			break
		}
		if !c.queue.push(args) {
			c.server.metrics.limited("pipeline")
			c.queue.drop()
			c.queue.fail(fmt.Sprintf("ERR pipeline is too long, and its remaining commands did not run: "+
				"send at most %d commands or %d bytes before reading the replies", maxPipeline, maxPipelineBytes))
			break
		}
	}
	discard(c.Conn)
}

// runCommands runs the queued commands until the connection or the server closes.
func (c *conn) runCommands() {
	for !c.closing && c.ctx.Err() == nil && !c.server.isDraining() {
		var reply resp.Value
		switch args, failure := c.queue.pop(); {
		case args != nil:
			reply = c.execute(args)
		case failure != "":
			reply, c.closing = resp.Error(failure), true
		default:
			<-c.queue.signal
			continue
		}
		if !c.send(reply) {
			c.cancel()
		}
	}
}

// send writes a reply and reports whether that succeeded.
func (c *conn) send(reply resp.Value) bool {
	out := resp.Append(c.buffer[:0], reply, c.protocol)
	if cap(out) <= maxIdleBuffer {
		c.buffer = out
	}
	_ = c.SetWriteDeadline(time.Now().Add(writeTimeout)) // fails only if the connection is closed, as the write then does
	_, err := c.Write(out)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		c.server.metrics.limited("unread_replies")
	}
	return err == nil
}

// linger ends the output after a final reply, and reports whether the caller should read until the input ends.
// Closing a socket with unread input resets the connection, which can destroy that reply.
func (c *conn) linger() bool {
	return c.closing && c.ctx.Err() == nil && c.SetDeadline(time.Now().Add(lingerTimeout)) == nil && closeWrite(c.Conn)
}

func closeWrite(socket net.Conn) bool {
	half, ok := socket.(interface{ CloseWrite() error })
	return ok && half.CloseWrite() == nil
}

// discard reads until the connection closes or its deadline passes.
func discard(socket net.Conn) { _, _ = io.Copy(io.Discard, socket) }
