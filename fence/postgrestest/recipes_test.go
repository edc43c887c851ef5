//go:build unix

package postgrestest_test

import (
	"context"
	"database/sql"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/fence"
	"github.com/semanode/sema/internal/testutil"
)

// The Go code of docs/guides/fencing.md and docs/guides/fencing-details.md is in this file.
func TestRecipeCodeMatchesPage(t *testing.T) {
	source, err := os.ReadFile("recipes_test.go")
	testutil.Must(t, err)
	for _, block := range append(codeBlocks(t, exclusivePage, "go"), codeBlocks(t, detailsPage, "go")...) {
		if !strings.Contains(squeeze(string(source)), squeeze(block)) {
			t.Errorf("the tests do not run this code:\n%s", block)
		}
	}
}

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

// pauseAfterRead is a tracer that pauses a connection before the statement that follows the read of a balance.
type pauseAfterRead struct {
	pause   func()
	hasRead bool
}

func (p *pauseAfterRead) TraceQueryStart(ctx context.Context, _ *pgx.Conn, query pgx.TraceQueryStartData) context.Context {
	if p.hasRead {
		p.pause()
	}
	p.hasRead = strings.HasPrefix(query.SQL, "SELECT balance")
	return ctx
}

func (*pauseAfterRead) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}

func TestRecipeDepositFunction(t *testing.T) {
	db := open(t)
	config, err := pgx.ParseConfig(db.dsn)
	testutil.Must(t, err)
	fromPage := func(c *client.Client, pause func()) error {
		config := config.Copy()
		config.Tracer = &pauseAfterRead{pause: pause}
		traced := stdlib.OpenDB(*config)
		defer traced.Close()
		return deposit(t.Context(), c, traced, 7, 1)
	}
	wantSafe(db, readBalance, fromPage)
	wantUnsafe(db, readBalance, lateCheck(db, check), errLostUpdate)
}

// A checker is one way to check a token in a transaction.
type checker func(tx *sql.Tx, lock sema.Info) error

// eachChecker runs a subtest for AdvanceLock, and one for the page's SQL in each style.
func eachChecker(t *testing.T, test func(db database, check checker)) {
	eachDatabase(t, func(t *testing.T, db database) {
		checkers := map[string]checker{"AdvanceLock": check}
		for name, pass := range styles {
			if db.mysql {
				checkers["SQL, "+name] = mysqlChecker(t, pass)
			} else {
				checkers["SQL, "+name] = postgresChecker(t, pass)
			}
		}
		for name, check := range checkers {
			t.Run(name, func(t *testing.T) {
				db := db
				db.t = t
				test(db, check)
			})
		}
	})
}

// exec runs a statement that must change a row, and otherwise reports a stale token.
func (pass style) exec(db execer, statement string, args ...any) error {
	query, args := pass(statement, args...)
	result, err := db.ExecContext(context.Background(), query, args...)
	if err != nil {
		return err
	}
	rows, err := result.RowsAffected()
	if err == nil && rows == 0 {
		return fence.ErrStale
	}
	return err
}

func (pass style) queryRow(db querier, statement string, args ...any) *sql.Row {
	query, args := pass(statement, args...)
	return db.QueryRowContext(context.Background(), query, args...)
}

func postgresChecker(t *testing.T, pass style) checker {
	limitIdle := statement(t, "SET LOCAL")
	upsert := statement(t, "INSERT INTO sema_fence AS f")
	return func(tx *sql.Tx, lock sema.Info) error {
		if _, err := tx.Exec(limitIdle); err != nil {
			return err
		}
		return pass.exec(tx, upsert, lock.Name, lock.Token)
	}
}

func mysqlChecker(t *testing.T, pass style) checker {
	lockRow := statement(t, "ON DUPLICATE KEY")
	readLatest := statement(t, "SELECT token, version")
	readSnapshot := statement(t, "SELECT version")
	storeToken := statement(t, "UPDATE sema_fence SET")
	return func(tx *sql.Tx, lock sema.Info) error {
		name := hex.EncodeToString([]byte(lock.Name))
		query, args := pass(lockRow, name, lock.Token)
		if _, err := tx.Exec(query, args...); err != nil {
			return err
		}
		var stored, latest, visible uint64
		if err := pass.queryRow(tx, readLatest, name).Scan(&stored, &latest); err != nil {
			return err
		}
		if stored > lock.Token {
			return fence.ErrStale
		}
		err := pass.queryRow(tx, readSnapshot, name).Scan(&visible)
		changed := err == nil && visible != latest
		if changed || errors.Is(err, sql.ErrNoRows) {
			return fence.ErrOldSnapshot
		}
		if err != nil {
			return err
		}
		return pass.exec(tx, storeToken, lock.Token, name)
	}
}

func writeBalance(db execer, balance int64) error {
	_, err := db.ExecContext(context.Background(), fmt.Sprintf("UPDATE account SET balance = %d WHERE id = 7", balance))
	return err
}

// inTransaction checks, reads and writes in one transaction.
func inTransaction(db database, check checker) recipe {
	return underLock(func(lock sema.Info, pause func()) error {
		return db.transact(func(tx *sql.Tx) error {
			if err := check(tx, lock); err != nil {
				return err
			}
			var balance int64
			if err := tx.QueryRow(readBalance).Scan(&balance); err != nil {
				return err
			}
			pause()
			return writeBalance(tx, balance+1)
		})
	})
}

// lateCheck is inTransaction with the check after the read.
func lateCheck(db database, check checker) recipe {
	return underLock(func(lock sema.Info, pause func()) error {
		return db.transact(func(tx *sql.Tx) error {
			var balance int64
			if err := tx.QueryRow(readBalance).Scan(&balance); err != nil {
				return err
			}
			pause()
			if err := check(tx, lock); err != nil {
				return err
			}
			return writeBalance(tx, balance+1)
		})
	})
}

func TestRecipeTransaction(t *testing.T) {
	eachChecker(t, func(db database, check checker) {
		wantSafe(db, readBalance, inTransaction(db, check))
		if !db.mysql {
			wantUnsafe(db, readBalance, lateCheck(db, check), errLostUpdate)
			return
		}
		wantUnsafe(db, readBalance, lateCheck(db, check), fence.ErrOldSnapshot)

		variable := "transaction_isolation"
		if db.isMariaDB() {
			variable = "tx_isolation"
		}
		db = db.with(variable + "='READ-COMMITTED'")
		wantSafe(db, readBalance, inTransaction(db, check))
		wantUnsafe(db, readBalance, lateCheck(db, check), errLostUpdate)
	})
}

// slowWork reads with the given function, pauses outside any transaction, and then checks and writes.
func slowWork(db database, check checker, read func(lock sema.Info, balance *int64) error) recipe {
	return underLock(func(lock sema.Info, pause func()) error {
		var balance int64
		if err := read(lock, &balance); err != nil {
			return err
		}
		pause()
		return db.transact(func(tx *sql.Tx) error {
			if err := check(tx, lock); err != nil {
				return err
			}
			return writeBalance(tx, balance+1)
		})
	})
}

func TestRecipeSlowWork(t *testing.T) {
	eachChecker(t, func(db database, check checker) {
		readWithCheck := func(lock sema.Info, balance *int64) error {
			return db.transact(func(tx *sql.Tx) error {
				if err := check(tx, lock); err != nil {
					return err
				}
				return tx.QueryRow(readBalance).Scan(balance)
			})
		}
		readUnchecked := func(_ sema.Info, balance *int64) error { return db.QueryRow(readBalance).Scan(balance) }
		readAfterCheck := func(lock sema.Info, balance *int64) error {
			if err := db.transact(func(tx *sql.Tx) error { return check(tx, lock) }); err != nil {
				return err
			}
			return readUnchecked(lock, balance)
		}
		wantSafe(db, readBalance, slowWork(db, check, readWithCheck))
		wantSafe(db, readBalance, slowWork(db, check, readAfterCheck))
		wantUnsafe(db, readBalance, slowWork(db, check, readUnchecked), errLostUpdate)
	})
}

// singleRow counts in the length of the report's body. The statement read takes the token and the row's ID.
func singleRow(db database, pass style, read, write string) recipe {
	return underLock(func(lock sema.Info, pause func()) error {
		var body string
		if err := pass.queryRow(db, read, lock.Token, 7).Scan(&body); err != nil {
			return err
		}
		pause()
		return pass.exec(db, write, body+"x", lock.Token, 7)
	})
}

func TestRecipeSingleRow(t *testing.T) {
	const counter = "SELECT coalesce(sum(length(body)), 0) FROM report"
	const unfencedRead = "SELECT coalesce(max(body), '') FROM report WHERE $1::bigint > 0 AND id = $2"
	for name, c := range map[string]struct{ reset, read, write string }{
		"update": {"DELETE FROM report; INSERT INTO report VALUES (7, '', 1)", "UPDATE report SET token", "UPDATE report SET body"},
		"upsert": {"DELETE FROM report", "VALUES ($2, '', $1)", "VALUES ($3, $1, $2)"},
		"both":   {"DELETE FROM report", "VALUES ($2, '', $1)", "UPDATE report SET body"},
	} {
		t.Run(name, func(t *testing.T) {
			db := open(t)
			read := statement(t, c.read)
			write := statement(t, c.write)
			for _, pass := range styles {
				for _, order := range orders {
					db.must(c.reset)
					wantErr(t, "with a fenced read", race(db, counter, singleRow(db, pass, read, write), order), nil)
				}
				db.must("DELETE FROM report; INSERT INTO report VALUES (7, '', 1)")
				wantUnsafe(db, counter, singleRow(db, pass, unfencedRead, write), errLostUpdate)
			}
		})
	}
}

// reportService serves the balance of account 7. The path /public needs no token.
func reportService(db *sql.DB) http.Handler {
	getReport := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var balance int64
		if err := db.QueryRowContext(r.Context(), readBalance).Scan(&balance); err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		fmt.Fprint(w, balance)
	})
	putReport := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var balance int64
		if _, err := fmt.Fscan(r.Body, &balance); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
		} else if err := writeBalance(db, balance); err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
		}
	})
	mux := http.NewServeMux()
	gate := &fence.Gate{
		Resource: func(r *http.Request) string { return "reports/" + r.PathValue("id") },
		Store:    fence.Postgres{DB: db},
	}
	mux.Handle("GET /reports/{id}", gate.Wrap(getReport))
	mux.Handle("PUT /reports/{id}", gate.Wrap(putReport))
	mux.Handle("GET /public", getReport)
	return mux
}

// send makes a request with a token, and returns the body of the response.
func send(service http.Handler, method, path string, body io.Reader, token uint64) (string, error) {
	r := httptest.NewRequest(method, path, body)
	fence.SetHeader(r, token)
	w := httptest.NewRecorder()
	service.ServeHTTP(w, r)
	switch w.Code {
	case http.StatusOK:
		return w.Body.String(), nil
	case http.StatusPreconditionFailed:
		return "", fence.ErrStale
	}
	return "", fmt.Errorf("%s %s: %d %s", method, path, w.Code, w.Body)
}

func overHTTP(service http.Handler, readPath string) recipe {
	return underLock(func(lock sema.Info, pause func()) error {
		text, err := send(service, http.MethodGet, readPath, nil, lock.Token)
		if err != nil {
			return err
		}
		balance, err := strconv.Atoi(text)
		if err != nil {
			return err
		}
		pause()
		_, err = send(service, http.MethodPut, "/reports/7", strings.NewReader(strconv.Itoa(balance+1)), lock.Token)
		return err
	})
}

func TestRecipeGate(t *testing.T) {
	db := open(t)
	service := reportService(db.DB)
	wantSafe(db, readBalance, overHTTP(service, "/reports/7"))
	wantUnsafe(db, readBalance, overHTTP(service, "/public"), errLostUpdate)
}
