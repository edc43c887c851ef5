// Package program is a correct program and its simulation with Replica.Postgres. Change it only for an intended break
// in tests/compat/breaks.txt.
//
// This module has no database driver, so the module fence/postgrestest runs the test.
package program

import (
	"context"
	"database/sql"
	"fmt"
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

	schema = `CREATE TABLE counter (value bigint NOT NULL); INSERT INTO counter VALUES (0);`
)

// increment reads and writes in separate statements, so it loses updates without the token check.
func increment(ctx context.Context, c *client.Client, db *sql.DB) error {
	lock, err := c.Lock(ctx, "counter", client.LockOptions{TTL: ttl})
	if err != nil {
		return err
	}
	defer lock.Unlock(ctx)
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	if err := fence.AdvanceLock(ctx, tx, lock.Info()); err != nil {
		return err
	}
	var value int64
	if err := tx.QueryRowContext(ctx, "SELECT value FROM counter").Scan(&value); err != nil {
		return err
	}
	if _, err := tx.ExecContext(ctx, "UPDATE counter SET value = $1", value+1); err != nil {
		return err
	}
	return tx.Commit()
}

// Test simulates the program. admin must be connected to the empty PostgreSQL database that dsn names.
func Test(t *testing.T, admin *sql.DB, dsn string) {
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
			return fmt.Errorf("the counter is %d after %d increments", value, n)
		}
		return nil
	}
	opts := testcluster.SimulateOptions{
		Options:     testcluster.Options{Nodes: 1},
		ClientsOnly: true,
		TTL:         ttl,
		Check:       check,
	}
	testcluster.Simulate(t, opts, func(ctx context.Context, r *testcluster.Replica) {
		db := r.Postgres(admin.Driver(), dsn)
		for ctx.Err() == nil {
			if increment(ctx, r.Client, db) == nil { // may fail during a fault
				confirmed.Add(1)
			}
			time.Sleep(pause)
		}
	})
}
