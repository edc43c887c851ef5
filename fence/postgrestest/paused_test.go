//go:build unix

package postgrestest_test

import (
	"context"
	"database/sql"
	"fmt"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/semanode/sema/fence"
	"github.com/semanode/sema/internal/testutil"
)

// A holder that is paused in its transaction blocks the next one for IdleLimit at most, and writes
// nothing afterwards.
func TestPausedHolderDoesNotBlock(t *testing.T) {
	db := open(t)
	t.Parallel() // takes IdleLimit
	paused := db.begin(nil)
	wantErr(t, "the old holder", advance(t, paused, 5), nil)
	wantErr(t, "its write", write(t, paused, "old", 5), nil)

	ctx, cancel := context.WithTimeout(t.Context(), 6*fence.IdleLimit)
	defer cancel()
	next, err := db.BeginTx(ctx, nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := fence.Advance(ctx, next, "report", 9); err != nil {
		t.Fatalf("the next holder waits for one that is paused: %v", err)
	}
	wantErr(t, "its write", write(t, next, "new", 9), nil)
	db.commit(next)
	if err := paused.Commit(); err == nil {
		t.Error("the old holder has committed after its pause")
	}
	db.wantReport("new", 9)
}

// The limit applies to the transaction, not to the session. A lower limit is kept.
func TestIdleLimit(t *testing.T) {
	db := open(t)
	db.SetMaxOpenConns(1)
	show := func(from interface {
		QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row
	}) (set time.Duration) {
		t.Helper()
		var ms int64
		if err := from.QueryRowContext(t.Context(), "SELECT setting FROM pg_settings WHERE name = 'idle_in_transaction_session_timeout'").Scan(&ms); err != nil {
			t.Fatal(err)
		}
		return time.Duration(ms) * time.Millisecond
	}
	for own, want := range map[string]time.Duration{
		"0": fence.IdleLimit, "9s": 9 * time.Second, "9999ms": 9999 * time.Millisecond, "10s": fence.IdleLimit, "1min": fence.IdleLimit, "1d": fence.IdleLimit,
		"10001ms": fence.IdleLimit, "25h": fence.IdleLimit, "2147483647": fence.IdleLimit,
	} {
		db.must("SET idle_in_transaction_session_timeout = '" + own + "'")
		before := show(db)
		tx := db.begin(nil)
		wantErr(t, own, advance(t, tx, 5), nil)
		if got := show(tx); got != want {
			t.Errorf("with a session timeout of %s, the transaction's is %v, want %v", own, got, want)
		}
		db.commit(tx)
		if after := show(db); after != before {
			t.Errorf("the session had %v, and has %v after the transaction", before, after)
		}
	}
}

// With concurrent holders, a paused one blocks only those that acquire the lock after it has lost it.
func TestPausedConcurrentHolderDoesNotBlock(t *testing.T) {
	db := openForHolders(t)
	t.Parallel() // takes IdleLimit
	paused := db.enters("5")
	wantErr(t, "its write", write(t, paused, "old", 5), nil)
	db.commit(db.enters("6,5"))
	next := db.enters("7,6")
	wantErr(t, "the next holder's write", write(t, next, "new", 7), nil)
	db.commit(next)
	if err := paused.Commit(); err == nil {
		t.Error("the former holder has committed after its pause")
	}
	db.wantReport("new", 7)
}

// pauseInStatement starts a holder's transaction with token 5 and an idle limit of 1 ms, and leaves it in
// the middle of a statement. It returns the ID of the server's process.
func pauseInStatement(db database, statement string) uint32 {
	t := db.t
	t.Helper()
	conn, err := pgconn.Connect(t.Context(), db.dsn)
	testutil.Must(t, err)
	pid := conn.PID()
	hijacked, err := conn.Hijack()
	testutil.Must(t, err)
	t.Cleanup(func() { _ = hijacked.Conn.Close() })
	const begin = "BEGIN; SET LOCAL idle_in_transaction_session_timeout = '1ms'; INSERT INTO sema_fence VALUES ('report', 5);"
	hijacked.Frontend.SendQuery(&pgproto3.Query{String: begin + statement})
	testutil.Must(t, hijacked.Frontend.Flush())
	return pid
}

// The idle limit does not end a session that is in the middle of a statement. The documentation names this
// exception and its remedy.
func TestHolderPausedInStatement(t *testing.T) {
	for name, statement := range map[string]string{
		"COPY":         "COPY report FROM STDIN",
		"large result": "SELECT repeat('x', 1000) FROM generate_series(1, 30000)",
	} {
		t.Run(name, func(t *testing.T) {
			db := open(t)
			pid := pauseInStatement(db, statement)
			waitsForClient := fmt.Sprintf(`SELECT count(*) FROM pg_stat_activity WHERE pid = %d
				AND state = 'active' AND wait_event_type = 'Client' AND now() - query_start > '200ms'`, pid)
			testutil.Until(t, "the session outlasts its idle limit", func() bool { return number(t, db, waitsForClient) == 1 })
			next := startHolder(t, db, 9)
			db.untilBlocked("the next holder")
			db.must(`SELECT pg_terminate_backend(blocker) FROM pg_stat_activity, unnest(pg_blocking_pids(pid)) blocker
				WHERE datname = current_database()`)
			wantErr(t, "the next holder", testutil.Receive(t, "the next holder", next), nil)
		})
	}
}
