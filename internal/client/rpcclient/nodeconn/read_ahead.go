package nodeconn

import (
	"bytes"
	"net"
	"sync"
	"time"
)

const (
	// readAheadDelay is how long a write must block before the connection reads ahead. It keeps the
	// goroutine and the buffer away from connections that work normally.
	readAheadDelay = 5 * time.Millisecond
	// maxReadAhead limits the memory that a node can occupy by writing without reading. A correct node
	// sends much less: a flow-control window of 1 MiB, and the headers and trailers of the open calls.
	maxReadAhead = 16 << 20
	// readAheadChunk is the size of one read.
	readAheadChunk = 32 << 10
)

// readAheadConn reads into a buffer while a write is blocked, to prevent a deadlock in gRPC v1.84
// (https://github.com/grpc/grpc-go/issues/9330).
//
// Each end of a gRPC connection stops reading while 100 control items are queued for its writer. The
// client queues one for each call that ends, and the server for each call that starts or is canceled.
// If a burst of calls fills the socket buffers in both directions, each writer waits for a reader that
// waits for its own writer. Reading ahead lets the node's writer finish, so that the node reads again.
//
// From v1.85, gRPC does not count ended calls on the client. Delete this type once go.mod requires that
// version, and keep TestBurstOfCallsDoesNotDeadlock.
//
// The goroutine that reads ahead exits when the write and its own last read have returned, which closing
// the connection ensures.
type readAheadConn struct {
	net.Conn

	mu      sync.Mutex
	changed sync.Cond    // signals that a read or write has ended, or that Read has taken data
	blocked *time.Timer  // runs readAhead; nil before the first write
	writes  int          // the number of writes to Conn that are in progress
	running bool         // a goroutine is in readAhead
	reading bool         // a read from Conn is in progress
	ahead   bytes.Buffer // data that Read has not returned yet
	err     error        // the error that ended reading ahead, which Read returns after the data
}

func newReadAheadConn(conn net.Conn) *readAheadConn {
	c := &readAheadConn{Conn: conn}
	c.changed.L = &c.mu
	return c
}

// Write implements [net.Conn].
func (c *readAheadConn) Write(b []byte) (int, error) {
	c.beginWrite()
	defer c.endWrite()
	return c.Conn.Write(b)
}

func (c *readAheadConn) beginWrite() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.writes++
	if c.blocked == nil {
		c.blocked = time.AfterFunc(readAheadDelay, c.readAhead)
	} else {
		c.blocked.Reset(readAheadDelay)
	}
}

func (c *readAheadConn) endWrite() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.writes--
	if c.writes == 0 {
		c.blocked.Stop()
		c.changed.Broadcast()
	}
}

// Read implements [net.Conn].
func (c *readAheadConn) Read(b []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.reading && c.ahead.Len() == 0 {
		c.changed.Wait()
	}
	switch {
	case c.ahead.Len() > 0:
		return c.takeAhead(b), nil
	case c.err != nil:
		return 0, c.err
	default:
		return c.readConn(b)
	}
}

// takeAhead moves buffered data to b, and frees the buffer once it is empty. c.mu must be held.
func (c *readAheadConn) takeAhead(b []byte) int {
	n := copy(b, c.ahead.Next(len(b)))
	if c.ahead.Len() == 0 {
		c.ahead = bytes.Buffer{}
	}
	c.changed.Broadcast()
	return n
}

// readAhead buffers incoming data until no write is in progress or a read fails.
func (c *readAheadConn) readAhead() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.running { // it started during an earlier write, and continues for this one
		return
	}
	c.running = true
	defer func() { c.running = false }()
	chunk := make([]byte, readAheadChunk)
	for c.writes > 0 && c.err == nil {
		if c.reading || c.ahead.Len() >= maxReadAhead {
			c.changed.Wait()
			continue
		}
		n, err := c.readConn(chunk)
		c.ahead.Write(chunk[:n])
		c.err = err
	}
}

// readConn reads from the underlying connection. c.mu must be held, and is released during the read.
func (c *readAheadConn) readConn(b []byte) (int, error) {
	c.reading = true
	c.mu.Unlock()
	n, err := c.Conn.Read(b)
	c.mu.Lock()
	c.reading = false
	c.changed.Broadcast()
	return n, err
}
