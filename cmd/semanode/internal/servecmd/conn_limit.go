package servecmd

import (
	"container/list"
	"net"
	"net/http"
	"sync"
)

// connLimit bounds the connections of an HTTP server: idle ones must not keep out a probe that asks
// whether the node lives. It closes the connection whose state changed least recently, whatever
// that state is: a client that has begun a request may never finish it.
type connLimit struct {
	most int

	mu       sync.Mutex
	recent   list.List                  // of net.Conn, the least recently changed first
	elements map[net.Conn]*list.Element // of recent
}

func newConnLimit(most int) *connLimit {
	return &connLimit{most: most, elements: map[net.Conn]*list.Element{}}
}

// connState implements [http.Server.ConnState].
func (c *connLimit) connState(conn net.Conn, state http.ConnState) {
	if gone := c.track(conn, state); gone != nil {
		_ = gone.Close() // the goroutine that serves it gets an error, and ends
	}
}

// track takes note of a new state, and returns the connection to close, nil if none.
func (c *connLimit) track(conn net.Conn, state http.ConnState) (gone net.Conn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	place := c.elements[conn]
	switch {
	case state == http.StateNew:
		c.elements[conn] = c.recent.PushBack(conn)
	case place == nil: // it was closed by this limit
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
