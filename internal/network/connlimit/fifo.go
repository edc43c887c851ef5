// Package connlimit limits the number of connections to a port. A full port still accepts new ones;
// each type has another rule for which connection is closed instead.
package connlimit

import (
	"container/list"
	"net"
	"sync"
)

// MaxPending is how many unauthenticated connections a port may have.
const MaxPending = 1024

// FIFO evicts the oldest connection. That suits connections that stay in it for a short time only,
// such as those that are not authenticated yet: honest clients need milliseconds for that, so of a
// flood of silent connections the silent ones are evicted.
type FIFO struct {
	max int

	mu    sync.Mutex
	conns list.List // of net.Conn, the oldest first
}

// NewFIFO returns a FIFO for so many connections.
func NewFIFO(max int) *FIFO { return &FIFO{max: max} }

// Add adds a connection, and returns its place for [FIFO.Remove]. The caller has to close the
// evicted connection, if any.
func (f *FIFO) Add(conn net.Conn) (place *list.Element, evicted net.Conn) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.conns.Len() >= f.max {
		evicted = f.conns.Remove(f.conns.Front()).(net.Conn)
	}
	return f.conns.PushBack(conn), evicted
}

// Remove removes a connection. It may be called again, and after an eviction.
func (f *FIFO) Remove(place *list.Element) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.conns.Remove(place)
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
