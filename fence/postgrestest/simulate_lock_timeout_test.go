//go:build unix

package postgrestest_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/lib/wakeup"
	"github.com/semanode/sema/testcluster"
)

// With the program's own timeout, a statement would wait for a row in real time, and stall the simulation.
func TestSimulatePgxKeepsItsLockTimeout(t *testing.T) {
	dsn := openEmpty(t).dsn
	opts := testcluster.SimulateOptions{ClientsOnly: true, TTL: ledgerTTL, Exempt: []string{"checkLockTimeout"}}
	opts.Nodes = 1
	opts.Check = func() error { return nil }
	testcluster.Simulate(t, opts, func(ctx context.Context, r *testcluster.Replica) {
		if err := checkLockTimeout(ctx, r, dsn); err != nil && ctx.Err() == nil {
			t.Error(err)
		}
		for wakeup.Sleep(ctx, time.Second) {
			if lock, err := r.Client.Lock(ctx, "job", client.LockOptions{TTL: ledgerTTL}); err == nil {
				_ = r.Do("work", func() error { return nil })
				_ = lock.Unlock(ctx)
			}
		}
	})
}

func checkLockTimeout(ctx context.Context, r *testcluster.Replica, dsn string) error {
	config, err := pgx.ParseConfig(dsn)
	if err != nil {
		return err
	}
	config.DialFunc = r.DialPostgres
	conn, err := pgx.ConnectConfig(ctx, config)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	for _, setting := range []string{
		"SET lock_timeout = '5s'", "set session lock_timeout to 0", "RESET lock_timeout", "SET work_mem = 4096; SET lock_timeout = 9",
	} {
		if _, err := conn.Exec(ctx, setting); err != nil {
			return err
		}
		var timeout string
		if err := conn.QueryRow(ctx, "SHOW lock_timeout").Scan(&timeout); err != nil {
			return err
		}
		if timeout != "1ms" {
			return fmt.Errorf("the timeout is %s after %q", timeout, setting)
		}
	}
	return nil
}
