package simsql

import (
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
)

// conn is the connection that package database/sql uses.
type conn struct {
	db           *Database
	process      Process
	session      session
	stopWatching func() bool // stops waiting for the end of the process

	// Only the connection's current user accesses tx. It is nil outside a transaction.
	tx *transaction
	// ended is the reason why the session was closed, or nil. It is guarded by db.mu.
	ended error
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
	if tx := c.db.removeTransaction(c); tx != nil {
		_ = tx.inner.Rollback() // closing also rolls back, but does not wait until the locks are free
	}
	_ = c.session.Close() // fails only if the connection is already broken
}

func (c *conn) Close() error {
	c.stopWatching()
	c.terminate(driver.ErrBadConn)
	return nil
}

func (c *conn) IsValid() bool {
	c.db.mu.Lock()
	defer c.db.mu.Unlock()
	return c.ended == nil
}

func (c *conn) CheckNamedValue(v *driver.NamedValue) error {
	if checker, ok := c.session.(driver.NamedValueChecker); ok {
		return checker.CheckNamedValue(v)
	}
	return driver.ErrSkip
}

func (c *conn) ExecContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Result, error) {
	return execute(ctx, c, query, func() (driver.Result, error) {
		return c.session.ExecContext(context.Background(), query, args)
	})
}

func (c *conn) QueryContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Rows, error) {
	return execute(ctx, c, query, func() (driver.Rows, error) {
		return readAll(c.session.QueryContext(context.Background(), query, args))
	})
}

// PrepareContext is not an effect and takes no time, because callers hold the mutex of a statement cache.
func (c *conn) PrepareContext(ctx context.Context, query string) (driver.Stmt, error) {
	var raw driver.Stmt
	s := newStatement(c, query, func() (err error) {
		raw, err = c.session.Prepare(query)
		return err
	})
	s.prepareOnly = true
	if err := s.run(ctx); err != nil {
		return nil, err
	}
	inner, ok := raw.(contextStmt)
	if !ok {
		err := unsuitableDriver(fmt.Errorf("%T lacks ExecContext or QueryContext", raw))
		c.process.Fail(err)
		return nil, err
	}
	return &prepared{contextStmt: inner, conn: c, query: query}, nil
}

// Package database/sql calls the variants with a context instead of these methods.

func (c *conn) Prepare(string) (driver.Stmt, error) { return nil, errors.ErrUnsupported }
func (c *conn) Begin() (driver.Tx, error)           { return nil, errors.ErrUnsupported }

type contextStmt interface {
	driver.Stmt
	driver.StmtExecContext
	driver.StmtQueryContext
}

// prepared is a prepared statement.
type prepared struct {
	contextStmt
	conn  *conn
	query string
}

func (p *prepared) Close() error { return p.conn.request(p.contextStmt.Close) }

func (p *prepared) ExecContext(ctx context.Context, args []driver.NamedValue) (driver.Result, error) {
	return execute(ctx, p.conn, p.query, func() (driver.Result, error) {
		return p.contextStmt.ExecContext(context.Background(), args)
	})
}

func (p *prepared) QueryContext(ctx context.Context, args []driver.NamedValue) (driver.Rows, error) {
	return execute(ctx, p.conn, p.query, func() (driver.Rows, error) {
		return readAll(p.contextStmt.QueryContext(context.Background(), args))
	})
}

// execute runs a statement, and returns the result of the last call of send.
func execute[T any](ctx context.Context, c *conn, query string, send func() (T, error)) (result T, err error) {
	s := newStatement(c, query, func() (err error) {
		result, err = send()
		return err
	})
	err = s.run(ctx)
	return result, err
}
