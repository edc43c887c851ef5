package servecmd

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
	most int

	mu       sync.Mutex
	recent   list.List                  // of net.Conn, least recently changed first
	elements map[net.Conn]*list.Element // index into recent
}

func newConnLimit(most int) *connLimit {
	return &connLimit{most: most, elements: map[net.Conn]*list.Element{}}
}

// connState implements [http.Server.ConnState].
func (c *connLimit) connState(conn net.Conn, state http.ConnState) {
	if gone := c.track(conn, state); gone != nil {
		_ = gone.Close() // the goroutine that serves it gets an error and exits
	}
}

// track records a state change and returns the connection to close, or nil.
func (c *connLimit) track(conn net.Conn, state http.ConnState) (gone net.Conn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	place := c.elements[conn]
	switch {
	case state == http.StateNew:
		c.elements[conn] = c.recent.PushBack(conn)
	case place == nil: // already evicted
	case state == http.StateClosed, state == http.StateHijacked:
		c.recent.Remove(place)
		delete(c.elements, conn)
	default:
		c.recent.MoveToBack(place)
	}
	if c.recent.Len() <= c.most {
		return nil
	}
	gone = c.recent.Remove(c.recent.Front()).(net.Conn)
	delete(c.elements, gone)
	return gone
}
