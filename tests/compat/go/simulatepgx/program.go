// Package program is a correct program and its simulation with Replica.DialPostgres and SimulateOptions.Exempt. Change
// it only for an intended break in tests/compat/breaks.txt.
//
// This module has no database driver, so the module fence/postgrestest runs the test with pgxpool.
package program

import (
	"context"
	"database/sql"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/fence"
	"github.com/semanode/sema/testcluster"
)

const (
	ttl   = 5 * time.Second
	pause = 2 * time.Second

	schema = `CREATE TABLE counter (value bigint NOT NULL); INSERT INTO counter VALUES (0);
		CREATE TABLE settings (step bigint NOT NULL); INSERT INTO settings VALUES (2);`
)

// Rows is the part of pgx.Rows that the program uses.
type Rows interface {
	Next() bool
	Scan(dest ...any) error
	Err() error
	Close()
}

// Tx is the part of pgx.Tx that the program uses.
type Tx[R Rows] interface {
	Query(ctx context.Context, query string, args ...any) (R, error)
	Commit(ctx context.Context) error
	Rollback(ctx context.Context) error
}

// Pool is the part of pgxpool.Pool that the program uses.
type Pool[R Rows, T Tx[R]] interface {
	Query(ctx context.Context, query string, args ...any) (R, error)
	Begin(ctx context.Context) (T, error)
	Close()
}

// DialFunc opens a connection of a pool.
type DialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// scanNumber returns the result of a query for one number.
func scanNumber(rows Rows, err error) (int64, error) {
	if err != nil {
		return 0, err
	}
	defer rows.Close()
	var n int64
	for rows.Next() {
		if err := rows.Scan(&n); err != nil {
			return 0, err
		}
	}
	return n, rows.Err()
}

var settingsMu sync.Mutex

// loadStep queries under a mutex, which stalls the simulation unless the function is exempt.
func loadStep[R Rows, T Tx[R]](ctx context.Context, pool Pool[R, T]) (int64, error) {
	settingsMu.Lock()
	defer settingsMu.Unlock()
	return scanNumber(pool.Query(ctx, "SELECT step FROM settings"))
}

// increment returns the amount that it has added. It reads and writes in separate statements, so it loses updates without
// the token check.
func increment[R Rows, T Tx[R]](ctx context.Context, c *client.Client, pool Pool[R, T]) (int64, error) {
	step, err := loadStep(ctx, pool)
	if err != nil {
		return 0, err
	}
	lock, err := c.Lock(ctx, "counter", client.LockOptions{TTL: ttl})
	if err != nil {
		return 0, err
	}
	defer lock.Unlock(ctx)
	tx, err := pool.Begin(ctx)
	if err != nil {
		return 0, err
	}
	defer tx.Rollback(ctx)
	if err := fence.AdvanceFunc(ctx, tx.Query, lock.Info()); err != nil {
		return 0, err
	}
	value, err := scanNumber(tx.Query(ctx, "SELECT value FROM counter"))
	if err != nil {
		return 0, err
	}
	if _, err := scanNumber(tx.Query(ctx, "UPDATE counter SET value = $1 RETURNING value", value+step)); err != nil {
		return 0, err
	}
	return step, tx.Commit(ctx)
}

// Test simulates the program. admin and the pools of open must be connected to the same empty PostgreSQL database.
func Test[R Rows, T Tx[R]](t *testing.T, admin *sql.DB, open func(context.Context, DialFunc) (Pool[R, T], error)) {
	if _, err := admin.Exec(schema + fence.Schema); err != nil {
		t.Fatal(err)
	}
	var confirmed atomic.Int64
	check := func() error {
		var value int64
		if err := admin.QueryRow("SELECT value FROM counter").Scan(&value); err != nil {
			return err
		}
		if n := confirmed.Load(); value < n {
			return fmt.Errorf("the counter is %d after adding %d", value, n)
		}
		return nil
	}
	opts := testcluster.SimulateOptions{
		Options:     testcluster.Options{Nodes: 1},
		ClientsOnly: true,
		Exempt:      []string{"loadStep"},
		TTL:         ttl,
		Check:       check,
	}
	testcluster.Simulate(t, opts, func(ctx context.Context, r *testcluster.Replica) {
		pool, err := open(ctx, r.DialPostgres)
		if err != nil {
			t.Error(err)
			return
		}
		defer pool.Close()
		for ctx.Err() == nil {
			if added, err := increment(ctx, r.Client, pool); err == nil { // may fail during a fault
				confirmed.Add(added)
			}
			time.Sleep(pause)
		}
	})
	if confirmed.Load() == 0 {
		t.Error("the program added nothing")
	}
}
