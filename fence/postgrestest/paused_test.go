//go:build unix

package postgrestest_test

import (
	"context"
	"database/sql"
	"testing"
	"time"

	"github.com/semanode/sema/fence"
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
