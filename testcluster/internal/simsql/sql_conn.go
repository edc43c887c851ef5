package simsql

import (
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
)

// sqlConn is the connection that package database/sql uses.
type sqlConn struct {
	*conn
	driver *driverSession
}

func (c *sqlConn) IsValid() bool {
	c.db.mu.Lock()
	defer c.db.mu.Unlock()
	return c.ended == nil
}

func (c *sqlConn) CheckNamedValue(v *driver.NamedValue) error {
	if checker, ok := c.driver.driverConn.(driver.NamedValueChecker); ok {
		return checker.CheckNamedValue(v)
	}
	return driver.ErrSkip
}

func (c *sqlConn) ExecContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Result, error) {
	return execute(ctx, c, query, func() (driver.Result, error) {
		return c.driver.ExecContext(context.Background(), query, args)
	})
}

func (c *sqlConn) QueryContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Rows, error) {
	return execute(ctx, c, query, func() (driver.Rows, error) {
		return readAll(c.driver.QueryContext(context.Background(), query, args))
	})
}

// PrepareContext is not an effect and takes no time, because callers hold the mutex of a statement cache.
func (c *sqlConn) PrepareContext(ctx context.Context, query string) (driver.Stmt, error) {
	var raw driver.Stmt
	s := newStatement(c.conn, query, func() (err error) {
		raw, err = c.driver.Prepare(query)
		return err
	})
	s.prepareOnly = true
	if err := c.run(ctx, s); err != nil {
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

func (c *sqlConn) Prepare(string) (driver.Stmt, error) { return nil, errors.ErrUnsupported }
func (c *sqlConn) Begin() (driver.Tx, error)           { return nil, errors.ErrUnsupported }

type contextStmt interface {
	driver.Stmt
	driver.StmtExecContext
	driver.StmtQueryContext
}

// prepared is a prepared statement.
type prepared struct {
	contextStmt
	conn  *sqlConn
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
func execute[T any](ctx context.Context, c *sqlConn, query string, send func() (T, error)) (result T, err error) {
	s := newStatement(c.conn, query, func() (err error) {
		result, err = send()
		return err
	})
	if err := c.run(ctx, s); err != nil {
		return result, err
	}
	return result, c.checkCanceled(ctx)
}

// run rejects the statements that put a session into a state in which others cannot be tried again.
func (c *sqlConn) run(ctx context.Context, s *statement) error {
	if isBegin(s.query) || isCopyIn(s.query) {
		err := fmt.Errorf("testcluster: Replica.Postgres does not support the %s: use BeginTx instead of BEGIN, and INSERT instead of COPY", s.name)
		c.process.Fail(err)
		return err
	}
	return s.run(ctx)
}

// checkCanceled returns the driver's result for a request that has succeeded. If ctx has ended in the meantime, pgx stops
// waiting for the response and closes the session, whereas lib/pq reads the response.
func (c *sqlConn) checkCanceled(ctx context.Context) error {
	err := ctx.Err()
	if err == nil || !c.driver.isPgx {
		return nil
	}
	c.terminate(err)
	return err
}

func (c *sqlConn) BeginTx(ctx context.Context, opts driver.TxOptions) (driver.Tx, error) {
	var inner driver.Tx
	tx, err := c.begin(ctx, opts.ReadOnly, func() (err error) {
		inner, err = c.driver.BeginTx(context.Background(), opts)
		return err
	})
	if err != nil {
		return nil, err
	}
	return sqlTx{conn: c, tx: tx, inner: inner}, nil
}

// sqlTx implements [driver.Tx].
type sqlTx struct {
	conn  *sqlConn
	tx    *transaction
	inner driver.Tx
}

func (t sqlTx) Commit() error {
	if err := t.tx.commit(t.inner.Commit); err != nil {
		return err
	}
	return t.conn.checkCanceled(t.tx.ctx)
}

func (t sqlTx) Rollback() error { return t.tx.rollback(t.inner.Rollback) }
