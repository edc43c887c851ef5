//go:build unix

package postgrestest_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/fence"
	"github.com/semanode/sema/internal/lib/wakeup"
	"github.com/semanode/sema/testcluster"
)

// nativeBugs are the bugs of the ledger with the trait "native".
var nativeBugs = []string{
	"no check", "unchecked read", "unchecked write", "ignored check", "uncommitted read", "write after commit", "write on pool",
	"no check, copy", "retry, lock context",
}

// dsnSettings has what traits add to the DSN.
var dsnSettings = map[string]string{
	"one connection":     "pool_max_conns=1",
	"unnamed statements": "default_query_exec_mode=describe_exec",
	"simple protocol":    "default_query_exec_mode=simple_protocol",
	"no statement cache": "default_query_exec_mode=exec",
	"optional TLS":       "sslmode=prefer",
	"required TLS":       "sslmode=require",
	"direct TLS":         "sslmode=require sslnegotiation=direct",
	"wrong address":      "host=/nonexistent",
}

// nativeLedger is the ledger for pgx without package database/sql.
type nativeLedger struct {
	*ledger
	pool *pgxpool.Pool
}

func (l *ledger) serveNative(ctx context.Context, r *testcluster.Replica, dsn string) {
	for _, trait := range l.traits {
		dsn = strings.TrimSpace(dsn + " " + dsnSettings[trait])
	}
	config, err := pgxpool.ParseConfig(dsn)
	if err != nil {
		panic(err)
	}
	config.ConnConfig.DialFunc = r.DialPostgres
	pool, err := pgxpool.NewWithConfig(ctx, config)
	if err != nil {
		panic(err)
	}
	if !l.has("open pool") {
		defer pool.Close()
	}
	n := nativeLedger{l, pool}

	var background sync.WaitGroup
	defer background.Wait()
	repeat := func(job func(context.Context) error) {
		for wakeup.Sleep(ctx, 3*time.Second) {
			_ = job(ctx)
		}
	}
	switch {
	case l.has("listen"):
		background.Go(func() { repeat(n.listen) })
	case l.has("exempt blocker"):
		background.Go(func() { repeat(n.blockReceipts) })
	case l.has("flush"):
		_ = pool.AcquireFunc(ctx, func(c *pgxpool.Conn) error { return flushPipeline(ctx, c.Conn().PgConn()) })
	case l.has("open batch"):
		_ = n.sendBatch(ctx, pool, "BEGIN", "SELECT 1")
	case l.has("early errors"):
		n.provokeErrors(ctx)
	case l.has("exempt migration"):
		n.migrate(ctx)
	}
	l.takeOrders(ctx, n.credit)
}

// provokeErrors gets errors from which a correct program recovers.
func (n nativeLedger) provokeErrors(ctx context.Context) {
	_ = n.sendBatch(ctx, n.pool, "BEGIN", "INSERT INTO ledger VALUES (0)", "COMMIT")
	for range 2 { // the first batch cannot be prepared
		_ = n.sendBatch(ctx, n.pool, "SELECT FROM late", "SELECT count(*) FROM late")
		_, _ = n.pool.Exec(ctx, "CREATE TABLE IF NOT EXISTS late ()")
	}
	_ = n.pool.AcquireFunc(ctx, func(c *pgxpool.Conn) error {
		_ = c.Conn().PgConn().CancelRequest(ctx) // finds no statement
		err := pgx.BeginFunc(ctx, c, func(tx pgx.Tx) error {
			_, err := tx.Exec(ctx, "SELECT 1")
			return err
		})
		if err != nil && ctx.Err() == nil {
			panic(fmt.Sprint("after a cancel request: ", err))
		}
		return err
	})
}

// migrate makes the replicas wait for each other's table lock.
func (n nativeLedger) migrate(ctx context.Context) {
	_ = pgx.BeginFunc(ctx, n.pool, func(tx pgx.Tx) error {
		_, err := tx.Exec(ctx, "LOCK TABLE receipt; SET LOCAL idle_in_transaction_session_timeout = 0;"+fence.HoldersSchema)
		return err
	})
}

func flushPipeline(ctx context.Context, c *pgconn.PgConn) error {
	pipeline := c.StartPipeline(ctx)
	pipeline.SendQueryParams("SELECT 1", nil, nil, nil, nil)
	// Old versions of pgx have no flush requests.
	if flusher, ok := any(pipeline).(interface{ SendFlushRequest() }); ok {
		flusher.SendFlushRequest()
	} else {
		_, _ = c.Conn().Write([]byte("H\x00\x00\x00\x04"))
	}
	return errors.Join(pipeline.Flush(), pipeline.Close())
}

// listen counts notifications. Its waits are shorter than the interval between polls, and must leave the connection usable.
func (n nativeLedger) listen(ctx context.Context) error {
	return n.pool.AcquireFunc(ctx, func(c *pgxpool.Conn) error {
		if _, err := c.Exec(ctx, "LISTEN credits"); err != nil {
			return err
		}
		for ctx.Err() == nil {
			limited, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
			_, err := c.Conn().WaitForNotification(limited)
			cancel()
			if err == nil {
				n.notifications.Add(1)
			} else if !pgconn.Timeout(err) {
				return err
			}
		}
		return nil
	})
}

func (n nativeLedger) credit(ctx context.Context, order int64) error {
	lock, id, err := n.lockAccount(ctx)
	if err != nil {
		return err
	}
	defer lock.Unlock(ctx)
	if n.has("lock context") {
		ctx = lock.Context()
	}

	var balance int
	err = n.transact(ctx, lock, "read", func(tx pgx.Tx) error { return tx.QueryRow(ctx, readLedger, id).Scan(&balance) })
	if err != nil {
		return err
	}
	time.Sleep(200 * time.Millisecond)

	// The literals make pgx prepare new statements in each batch.
	queries := []string{fmt.Sprintf("UPDATE ledger SET balance = %d, credits = credits + 1 WHERE id = %d", balance+1, id)}
	if !n.has("copy") {
		queries = append(queries, fmt.Sprintf("INSERT INTO receipt VALUES (%d)", order))
	}
	switch {
	case n.has("listen"):
		queries = append(queries, "NOTIFY credits")
	case n.has("broken batch"):
		queries = append(queries, brokenQuery)
	}
	err = n.transact(ctx, lock, "write", func(tx pgx.Tx) error {
		switch {
		case n.has("write after commit"):
			return nil
		case n.has("write on pool"):
			return n.sendBatch(ctx, n.pool, queries...)
		case n.has("idle write"):
			time.Sleep(fence.IdleLimit + time.Second)
		case n.has("copy"):
			if err := n.copyReceipt(ctx, tx, order); err != nil {
				return err
			}
		}
		return n.sendBatch(ctx, tx, queries...)
	})
	if err == nil && n.has("write after commit") {
		return n.sendBatch(ctx, n.pool, queries...)
	}
	return err
}

type batchSender interface {
	SendBatch(context.Context, *pgx.Batch) pgx.BatchResults
}

func (n nativeLedger) sendBatch(ctx context.Context, to batchSender, queries ...string) error {
	batch := new(pgx.Batch)
	if n.has("large") && rand.IntN(20) == 0 { // both the request and the response exceed the buffers of a socket
		for range 100 {
			batch.Queue("SELECT $1::text", strings.Repeat("x", 10_000))
		}
	}
	for _, query := range queries {
		batch.Queue(query)
	}
	return to.SendBatch(ctx, batch).Close()
}

// copyReceipt copies one row from a source that is sometimes slow.
func (n nativeLedger) copyReceipt(ctx context.Context, tx pgx.Tx, order int64) error {
	source := pgx.CopyFromSlice(1, func(int) ([]any, error) {
		time.Sleep(time.Duration(rand.IntN(2)) * 300 * time.Millisecond)
		return []any{order}, nil
	})
	copied, err := tx.CopyFrom(ctx, pgx.Identifier{"receipt"}, []string{"number"}, source)
	if err == nil && copied != 1 {
		panic(fmt.Sprint("CopyFrom returned ", copied))
	}
	return err
}

// blockReceipts locks the table of the receipts for a while, so that other statements must wait.
func (n nativeLedger) blockReceipts(ctx context.Context) error {
	return pgx.BeginFunc(ctx, n.pool, func(tx pgx.Tx) error {
		_, err := tx.Exec(ctx, "LOCK TABLE receipt IN SHARE MODE")
		time.Sleep(500 * time.Millisecond)
		return err
	})
}

// transact runs one step in a transaction that begins with the token check.
func (n nativeLedger) transact(ctx context.Context, lock *client.Lock, step string, work func(pgx.Tx) error) error {
	tx, err := n.pool.Begin(ctx)
	if err != nil {
		return err
	}
	defer tx.Rollback(ctx)
	if !n.has("no check") && !n.has("unchecked "+step) {
		if err := fence.AdvanceFunc(ctx, tx.Query, lock.Info()); err != nil && !n.has("ignored check") {
			return err
		}
	}
	if n.has("nested") {
		err = pgx.BeginFunc(ctx, tx, work)
	} else {
		err = work(tx)
	}
	if err != nil || n.has("uncommitted "+step) {
		return err
	}
	return tx.Commit(ctx)
}
