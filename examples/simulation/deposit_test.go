package simulation

import (
	"context"
	"database/sql"
	"fmt"
	"os"
	"sync/atomic"
	"testing"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/fence"
	"github.com/semanode/sema/testcluster"
)

// deposit is the program of docs/guides/fencing.md.
func deposit(ctx context.Context, c *client.Client, db *sql.DB, account, amount int64) error {
	lock, err := c.Lock(ctx, fmt.Sprintf("account/%d", account), client.LockOptions{Wait: 10 * time.Second, AtMost: time.Minute})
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
	var balance int64
	if err := tx.QueryRowContext(ctx, "SELECT balance FROM account WHERE id = $1", account).Scan(&balance); err != nil {
		return err
	}
	if _, err := tx.ExecContext(ctx, "UPDATE account SET balance = $1 WHERE id = $2", balance+amount, account); err != nil {
		return err
	}
	return tx.Commit()
}

func TestDeposit(t *testing.T) {
	dsn := os.Getenv("TEST_DSN")
	if dsn == "" {
		t.Skip("TEST_DSN is not set")
	}
	admin, err := sql.Open("pgx", dsn)
	if err != nil {
		t.Fatal(err)
	}
	defer admin.Close()
	// Virtual time starts again in each run, and so do the tokens, so each run needs a new sema_fence.
	_, err = admin.Exec(`DROP TABLE IF EXISTS account, sema_fence;
		CREATE TABLE account (id bigint PRIMARY KEY, balance bigint NOT NULL);
		INSERT INTO account VALUES (7, 0);` + fence.Schema)
	if err != nil {
		t.Fatal(err)
	}

	var confirmed atomic.Int64
	opts := testcluster.SimulateOptions{ClientsOnly: true}
	opts.Nodes = 1
	opts.Check = func() error {
		var balance int64
		if err := admin.QueryRow("SELECT balance FROM account").Scan(&balance); err != nil {
			return err
		}
		if n := confirmed.Load(); balance < n {
			return fmt.Errorf("the balance is %d after %d deposits", balance, n)
		}
		return nil
	}
	testcluster.Simulate(t, opts, func(ctx context.Context, r *testcluster.Replica) {
		db := r.Postgres(admin.Driver(), dsn)
		for ctx.Err() == nil {
			if deposit(ctx, r.Client, db, 7, 1) == nil { // may fail during a fault
				confirmed.Add(1)
			}
			time.Sleep(5 * time.Second)
		}
	})
}
