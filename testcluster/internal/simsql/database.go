// Package simsql connects programs that run in virtual time to a real PostgreSQL server.
//
// Virtual time stands still during a request, so no request may wait in the server for another session. Each connection
// therefore has a lock timeout of 1 ms, and a blocked statement is undone and tried again after a virtual sleep. The server
// then sees neither deadlocks nor long idle times, so this package detects both itself.
//
// A program connects in one of two ways. [Database.Open] wraps a driver for package database/sql. [Database.Dial] gives a
// driver a connection on which this package reads PostgreSQL's protocol. Both use the same conn, statement and transaction.
//
// Package database/sql holds mutexes while it calls a driver, and a goroutine that waits for a mutex stops virtual time.
// It waits for them when a transaction's context is done, so every sleep of a statement must end with that context.
package simsql

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"
)

// A Process is a simulated process that uses the database. Its methods must be safe for concurrent use.
type Process interface {
	// Life returns a context that is canceled when the process is killed or exits.
	Life() context.Context
	// AwaitResume returns when the process is not paused, or ctx is done.
	AwaitResume(ctx context.Context)
	// FollowsFault reports whether a fault may have cost the process its locks recently.
	FollowsFault() bool
	// ExtendFault reports that the process is about to wait for d, probably because of another one's fault.
	ExtendFault(d time.Duration)
	// Do runs an effect, and may inject a fault around it.
	Do(Effect) error
	// Record adds an event to the timeline.
	Record(text string)
	// CountResult records the result of a kind of operation that did not pass through Do.
	CountResult(kind string, err error)
	// Fail ends the simulation with a failure.
	Fail(error)
}

// An Effect is a BEGIN, a COMMIT or a statement outside a transaction.
type Effect struct {
	Name    string
	IsBegin bool
	// Exempt means that the effect must run at once, even during a pause, and that it counts for nothing.
	Exempt bool
	// SuspendIdleLimit keeps the transaction of a COMMIT open until Try is called. It is nil for other effects.
	SuspendIdleLimit func()
	// Try makes one attempt. After [ErrBlocked], the caller must let other effects run, call Wait, and try again.
	Try  func() error
	Wait func() error
}

// ErrBlocked means that a statement had no effect, because another session holds a lock that it needs.
var ErrBlocked = errors.New("the statement is blocked by another session")

// Database has the connections of all processes of one simulation. The zero value is ready for use.
type Database struct {
	// Exempt names the functions whose SQL takes no virtual time and gets no faults; see matchesName. It must not change
	// after the first connection.
	Exempt []string

	requests atomic.Int64

	// mu guards these fields and the state of all connections. It is held during requests, but never during a sleep.
	mu             sync.Mutex
	transactions   []*transaction             // the open ones
	statements     map[string]error           // see recordResult
	exempted       map[string]map[string]bool // by element of Exempt, the names of its statements
	wires          map[string]*wire           // by the key of their session
	connectFailure *wire                      // the latest attempt to connect, if that has failed
}

// Requests returns a number that grows with each request to the server. It does not block.
func (db *Database) Requests() int64 { return db.requests.Load() }
