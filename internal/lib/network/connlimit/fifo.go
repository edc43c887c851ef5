// Package connlimit limits the number of connections to a port. A full port still accepts new
// connections, and each type implements a different policy for which one to close.
package connlimit

import (
	"container/list"
	"net"
	"sync"
	"time"

	"github.com/semanode/sema/internal/lib/wakeup"
)

// MaxPending is how many unauthenticated connections a port may have.
const MaxPending = 1024

const (
	// Each connection that authenticates adds progressCredit to a balance that drains in real time, up to maxProgress.
	// A balance above minProgress thus shows that more than 100 connections authenticate per second.
	progressCredit           = 10 * time.Millisecond
	minProgress, maxProgress = 100 * time.Millisecond, time.Second
	// maxProtectedAge is the age up to which a connection is protected from eviction during such a burst.
	maxProtectedAge = 5 * time.Second
)

// FIFO evicts the oldest connection. This suits short-lived states, such as waiting for authentication:
// legitimate clients authenticate within milliseconds, so a flood of idle connections mostly evicts
// itself.
type FIFO struct {
	max   int
	freed chan struct{} // capacity 1; signals that a connection was removed

	mu       sync.Mutex
	conns    list.List // of queued, the oldest first
	progress time.Time // when the balance reaches zero; see progressCredit
}

type queued struct {
	conn  net.Conn
	added time.Time
}

// NewFIFO returns a FIFO that holds at most max connections.
func NewFIFO(max int) *FIFO { return &FIFO{max: max, freed: make(chan struct{}, 1)} }

// Add adds a connection and returns its element for [FIFO.Remove]. The caller must close the evicted
// connection, if any.
func (f *FIFO) Add(conn net.Conn) (elem *list.Element, evicted net.Conn) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.conns.Len() >= f.max {
		evicted = f.conns.Remove(f.conns.Front()).(queued).conn
	}
	return f.conns.PushBack(queued{conn, time.Now()}), evicted
}

// AwaitSpace blocks while the FIFO is full of new connections and these are authenticating quickly, as when thousands of
// clients connect at once. Evicting them would waste their handshakes and make them dial again, whereas connections
// that are not accepted yet cost nothing. It does not block for a flood of idle connections. Only the goroutine
// that accepts connections may call it.
func (f *FIFO) AwaitSpace() {
	for wait := f.protectedFor(); wait > 0; wait = f.protectedFor() {
		select {
		case <-f.freed:
		case <-time.After(wait):
		}
	}
}

// protectedFor returns how long the next eviction should be delayed.
func (f *FIFO) protectedFor() time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.conns.Len() < f.max {
		return 0
	}
	return min(time.Until(f.progress.Add(-minProgress)), maxProtectedAge-time.Since(f.conns.Front().Value.(queued).added))
}

// Authenticated is like Remove, for a connection that has authenticated.
func (f *FIFO) Authenticated(elem *list.Element) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.remove(elem) {
		balance := max(0, time.Until(f.progress))
		f.progress = time.Now().Add(min(balance+progressCredit, maxProgress))
	}
}

// Remove removes a connection. It is idempotent, and may be called after an eviction.
func (f *FIFO) Remove(elem *list.Element) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.remove(elem)
}

// remove reports whether elem was in the list. f.mu must be held.
func (f *FIFO) remove(elem *list.Element) bool {
	before := f.conns.Len()
	f.conns.Remove(elem)
	if f.conns.Len() == before {
		return false
	}
	wakeup.Signal(f.freed)
	return true
}

// Evict removes and returns the oldest connection, nil if there is none.
func (f *FIFO) Evict() net.Conn {
	f.mu.Lock()
	defer f.mu.Unlock()
	oldest := f.conns.Front()
	if oldest == nil {
		return nil
	}
	f.remove(oldest)
	return oldest.Value.(queued).conn
}
