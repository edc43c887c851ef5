// Package connlimit limits the number of connections to a port. A full port still accepts new
// connections, and each type implements a different policy for which one to close.
package connlimit

import (
	"container/list"
	"net"
	"sync"
)

// MaxPending is how many unauthenticated connections a port may have.
const MaxPending = 1024

// FIFO evicts the oldest connection. This suits short-lived states, such as waiting for authentication:
// legitimate clients authenticate within milliseconds, so a flood of idle connections mostly evicts
// itself.
type FIFO struct {
	max int

	mu    sync.Mutex
	conns list.List // of net.Conn, the oldest first
}

// NewFIFO returns a FIFO that holds at most max connections.
func NewFIFO(max int) *FIFO { return &FIFO{max: max} }

// Add adds a connection and returns its element for [FIFO.Remove]. The caller must close the evicted
// connection, if any.
func (f *FIFO) Add(conn net.Conn) (elem *list.Element, evicted net.Conn) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.conns.Len() >= f.max {
		evicted = f.conns.Remove(f.conns.Front()).(net.Conn)
	}
	return f.conns.PushBack(conn), evicted
}

// Remove removes a connection. It is idempotent, and may be called after an eviction.
func (f *FIFO) Remove(elem *list.Element) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.conns.Remove(elem)
}

// Evict removes and returns the oldest connection, nil if there is none.
func (f *FIFO) Evict() net.Conn {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.conns.Len() == 0 {
		return nil
	}
	return f.conns.Remove(f.conns.Front()).(net.Conn)
}
