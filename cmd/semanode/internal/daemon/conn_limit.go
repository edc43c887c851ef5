package daemon

import (
	"container/list"
	"net"
	"net/http"
	"sync"
)

// connLimit limits the connections of an HTTP server, so that idle ones cannot lock out a liveness
// probe. At the limit it closes the connection whose state changed least recently, even an active one,
// because a client may never finish its request.
type connLimit struct {
	limit int

	mu       sync.Mutex
	recent   list.List                  // of net.Conn, least recently changed first
	elements map[net.Conn]*list.Element // index into recent
}

func newConnLimit(limit int) *connLimit {
	return &connLimit{limit: limit, elements: map[net.Conn]*list.Element{}}
}

// connState implements [http.Server.ConnState].
func (c *connLimit) connState(conn net.Conn, state http.ConnState) {
	if evicted := c.track(conn, state); evicted != nil {
		_ = evicted.Close() // the goroutine that serves it gets an error and exits
	}
}

// track records a state change and returns the connection to close, or nil.
func (c *connLimit) track(conn net.Conn, state http.ConnState) (evicted net.Conn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	element := c.elements[conn]
	switch {
	case state == http.StateNew:
		c.elements[conn] = c.recent.PushBack(conn)
	case element == nil: // already evicted
	case state == http.StateClosed, state == http.StateHijacked:
		c.recent.Remove(element)
		delete(c.elements, conn)
	default:
		c.recent.MoveToBack(element)
	}
	if c.recent.Len() <= c.limit {
		return nil
	}
	evicted = c.recent.Remove(c.recent.Front()).(net.Conn)
	delete(c.elements, evicted)
	return evicted
}
