//go:build unix

package postgrestest_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"testing"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"

	"github.com/semanode/sema/fence"
	"github.com/semanode/sema/internal/testutil"
)

// database is a new database for one test, with the tables of the fencing guides.
type database struct {
	*sql.DB
	t     *testing.T
	name  string
	dsn   string
	mysql bool // MySQL or MariaDB
}

const reports = `CREATE TABLE report (
	id    bigint PRIMARY KEY,
	body  text   NOT NULL,
	token bigint NOT NULL CHECK (token > 0)
)`

const accounts = `CREATE TABLE account (id bigint PRIMARY KEY, balance bigint NOT NULL)`

func open(t *testing.T) database {
	t.Helper()
	db := openEmpty(t)
	db.must(fence.Schema)
	db.must(fence.Schema) // may be run repeatedly
	db.must(reports)
	db.must(accounts)
	db.must("INSERT INTO account VALUES (7, 0), (8, 0)")
	return db
}

// openEmpty creates a PostgreSQL database without tables.
func openEmpty(t *testing.T) database {
	t.Helper()
	skipWithoutServer(t)
	prefix := fmt.Sprintf("host=%s user=postgres sslmode=disable dbname=", pg.dir)
	admin := connect(t, "pgx", prefix+"postgres")
	defer admin.Close()
	name := fmt.Sprintf("test%d", time.Now().UnixNano())
	changed(t, admin, "CREATE DATABASE "+name)
	return database{DB: connect(t, "pgx", prefix+name), t: t, name: name, dsn: prefix + name}
}

func connect(t *testing.T, driver, dsn string) *sql.DB {
	t.Helper()
	db, err := sql.Open(driver, dsn)
	testutil.Must(t, err)
	t.Cleanup(func() { _ = db.Close() })
	return db
}

// eachDatabase runs a subtest with a new database in PostgreSQL, MySQL and MariaDB.
func eachDatabase(t *testing.T, test func(t *testing.T, db database)) {
	t.Run("PostgreSQL", func(t *testing.T) { test(t, open(t)) })
	eachMySQL(t, test)
}

// must runs a statement that must succeed, and returns the number of changed rows.
func (db database) must(query string, args ...any) int64 {
	db.t.Helper()
	return changed(db.t, db, query, args...)
}

// begin opens a transaction that is rolled back when the test ends.
func (db database) begin(options *sql.TxOptions) *sql.Tx {
	db.t.Helper()
	tx, err := db.BeginTx(context.WithoutCancel(db.t.Context()), options)
	if err != nil {
		db.t.Fatal(err)
	}
	db.t.Cleanup(func() { _ = tx.Rollback() })
	return tx
}

func (db database) commit(tx *sql.Tx) {
	db.t.Helper()
	if err := tx.Commit(); err != nil {
		db.t.Fatal(err)
	}
}

// wantReport checks the only row of the table report.
func (db database) wantReport(body string, token uint64) {
	db.t.Helper()
	var gotBody string
	var gotToken uint64
	if err := db.QueryRowContext(db.t.Context(), "SELECT body, token FROM report WHERE id = 7").Scan(&gotBody, &gotToken); err != nil {
		db.t.Fatal(err)
	}
	if gotBody != body || gotToken != token {
		db.t.Errorf("the report is %q under token %d, want %q under %d", gotBody, gotToken, body, token)
	}
}

// untilBlocked waits until a session of this database waits for a lock.
func (db database) untilBlocked(what string) {
	db.t.Helper()
	testutil.Until(db.t, what+" waits for a lock", db.blocked)
}

// blocked reports whether a session of this database waits for a lock.
func (db database) blocked() bool {
	db.t.Helper()
	if db.mysql {
		return db.blockedInMySQL()
	}
	return number(db.t, db, "SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'") > 0
}

type querier interface {
	QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row
}

// number runs a query that must return one number.
func number(t *testing.T, db querier, query string) (n int64) {
	t.Helper()
	if err := db.QueryRowContext(t.Context(), query).Scan(&n); err != nil {
		t.Fatalf("%s: %v", query, err)
	}
	return n
}

func wantNumber(t *testing.T, db querier, query string, want int64) {
	t.Helper()
	if got := number(t, db, query); got != want {
		t.Errorf("%s: %d, want %d", query, got, want)
	}
}

type execer interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
}

func run(t *testing.T, db execer, query string, args ...any) (int64, error) {
	t.Helper()
	result, err := db.ExecContext(context.WithoutCancel(t.Context()), query, args...)
	if err != nil {
		return 0, err
	}
	return result.RowsAffected()
}

func changed(t *testing.T, db execer, query string, args ...any) int64 {
	t.Helper()
	rows, err := run(t, db, query, args...)
	if err != nil {
		t.Fatalf("%s: %v", query, err)
	}
	return rows
}

func wantRows(t *testing.T, what string, got, want int64) {
	t.Helper()
	if got != want {
		t.Errorf("%s: %d rows changed, want %d", what, got, want)
	}
}

func wantErr(t *testing.T, what string, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Errorf("%s: %v, want %v", what, got, want)
	}
}
