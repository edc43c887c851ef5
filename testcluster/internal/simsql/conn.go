package simsql

import (
	"context"
	"database/sql/driver"
	"sync/atomic"
)

// A session is a connection to the server. Its methods must be called with db.mu held.
type session interface {
	// exec runs statements of this package, and stops at the first error.
	exec(statements ...string) error
	Close() error
}

// shortenLockTimeout is the first statement of each session.
const shortenLockTimeout = "SET lock_timeout = 1"

// conn is a process's use of a session. [sqlConn] adapts it to package database/sql, and [wire] to pgx.
type conn struct {
	db           *Database
	process      Process
	session      session
	stopWatching func() bool // stops waiting for the end of the process

	// tx is the transaction that the program has begun and not yet ended, or nil.
	tx atomic.Pointer[transaction]
	// ended is the reason why the session was closed, or nil. It is guarded by db.mu.
	ended error
}

// newConn returns a connection that is closed when the process ends.
func (db *Database) newConn(p Process, s session) *conn {
	c := &conn{db: db, process: p, session: s}
	life := p.Life()
	c.stopWatching = context.AfterFunc(life, func() { c.terminate(context.Cause(life)) })
	return c
}

// request calls send with db.mu held, unless the session or its process has ended.
func (c *conn) request(send func() error) error {
	c.db.mu.Lock()
	defer c.db.mu.Unlock()
	if err := context.Cause(c.process.Life()); err != nil {
		return err
	}
	if c.ended != nil {
		return c.ended
	}
	c.db.requests.Add(1)
	return send()
}

// terminate closes the session, after which its requests fail with cause. Any goroutine may call it.
func (c *conn) terminate(cause error) {
	c.db.mu.Lock()
	defer c.db.mu.Unlock()
	c.terminateLocked(cause)
}

func (c *conn) terminateLocked(cause error) {
	if c.ended != nil {
		return
	}
	c.ended = cause
	if c.db.removeTransaction(c) {
		_ = c.session.exec("ROLLBACK") // closing also rolls back, but does not wait until the locks are free
	}
	_ = c.session.Close() // fails only if the connection is already broken
}

// Close closes the session. A transaction that is still open counts as rolled back by the program.
func (c *conn) Close() error {
	c.stopWatching()
	if tx := c.tx.Swap(nil); tx != nil {
		_ = tx.rollback(func() error { return c.session.exec("ROLLBACK") }) // fails if the session has ended
	}
	c.terminate(driver.ErrBadConn)
	return nil
}
