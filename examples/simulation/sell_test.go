package simulation

import (
	"context"
	"fmt"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/fence"
	"github.com/semanode/sema/testcluster"
)

// sell is a program that uses pgx without package database/sql.
func sell(ctx context.Context, c *client.Client, pool *pgxpool.Pool) error {
	lock, err := c.Lock(ctx, "show", client.LockOptions{Wait: 10 * time.Second})
	if err != nil {
		return err
	}
	defer lock.Unlock(ctx)
	return pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
		if err := fence.AdvanceFunc(ctx, tx.Query, lock.Info()); err != nil {
			return err
		}
		var sold int64
		if err := tx.QueryRow(ctx, "SELECT sold FROM show").Scan(&sold); err != nil {
			return err
		}
		_, err := tx.Exec(ctx, "UPDATE show SET sold = $1", sold+1)
		return err
	})
}

func TestSell(t *testing.T) {
	dsn := os.Getenv("TEST_DSN")
	if dsn == "" {
		t.Skip("TEST_DSN is not set")
	}
	background := context.Background()
	admin, err := pgx.Connect(background, dsn) // not a pgxpool, which would reconnect in virtual time
	if err != nil {
		t.Fatal(err)
	}
	defer admin.Close(background)
	_, err = admin.Exec(background, `DROP TABLE IF EXISTS show, sema_fence;
		CREATE TABLE show (sold bigint NOT NULL);
		INSERT INTO show VALUES (0);`+fence.Schema)
	if err != nil {
		t.Fatal(err)
	}
	base, err := pgxpool.ParseConfig(dsn)
	if err != nil {
		t.Fatal(err)
	}

	var confirmed atomic.Int64
	opts := testcluster.SimulateOptions{ClientsOnly: true}
	opts.Nodes = 1
	opts.Check = func() error {
		var sold int64
		if err := admin.QueryRow(background, "SELECT sold FROM show").Scan(&sold); err != nil {
			return err
		}
		if n := confirmed.Load(); sold < n {
			return fmt.Errorf("%d tickets are sold after %d sales", sold, n)
		}
		return nil
	}
	testcluster.Simulate(t, opts, func(ctx context.Context, r *testcluster.Replica) {
		config := base.Copy()
		config.ConnConfig.DialFunc = r.DialPostgres
		pool, err := pgxpool.NewWithConfig(ctx, config)
		if err != nil {
			t.Error(err)
			return
		}
		defer pool.Close()
		for ctx.Err() == nil {
			if sell(ctx, r.Client, pool) == nil { // may fail during a fault
				confirmed.Add(1)
			}
			time.Sleep(5 * time.Second)
		}
	})
}
