//go:build unix

package postgrestest_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math"
	"strings"
	"sync"
	"testing"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/fence"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/sematest"
)

const (
	readBalance = "SELECT balance FROM account WHERE id = 7"
	readToken   = "SELECT token FROM sema_fence WHERE resource = 'account/7'"
)

// lockOf describes an exclusive lock on the names, by default on account/7.
func lockOf(token uint64, names ...string) sema.Info {
	if len(names) == 0 {
		names = []string{"account/7"}
	}
	var also []sema.Part
	for _, name := range names[1:] {
		also = append(also, sema.Part{Name: name})
	}
	info := sema.Info{Name: names[0], Token: token}
	info.SetSharing(sema.Sharing{Terms: sema.Terms{Also: sema.NewParts(also...)}})
	return info
}

func check(tx *sql.Tx, lock sema.Info) error {
	return fence.AdvanceLock(context.Background(), tx, lock)
}

// startCheck runs a check that may block.
func startCheck(tx *sql.Tx, lock sema.Info) <-chan error {
	done := make(chan error, 1)
	go func() { done <- check(tx, lock) }()
	return done
}

// transact runs work in a transaction, and commits if it succeeds.
func (db database) transact(work func(tx *sql.Tx) error) error {
	tx, err := db.Begin()
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }()
	if err := work(tx); err != nil {
		return err
	}
	return tx.Commit()
}

// commitToken runs a transaction with only the check.
func (db database) commitToken(lock sema.Info) error {
	return db.transact(func(tx *sql.Tx) error { return check(tx, lock) })
}

// add changes a balance with a separate read and write.
func add(tx *sql.Tx, account, amount int64) error {
	var balance int64
	if err := tx.QueryRow(fmt.Sprintf("SELECT balance FROM account WHERE id = %d", account)).Scan(&balance); err != nil {
		return err
	}
	_, err := tx.Exec(fmt.Sprintf("UPDATE account SET balance = %d WHERE id = %d", balance+amount, account))
	return err
}

// deposits adds 1 to account 7 in a fenced transaction.
func (db database) deposits(token uint64) {
	db.t.Helper()
	tx := db.begin(nil)
	testutil.Must(db.t, check(tx, lockOf(token)))
	testutil.Must(db.t, add(tx, 7, 1))
	db.commit(tx)
}

func wantMessage(t *testing.T, err error, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if err == nil || !strings.Contains(err.Error(), part) {
			t.Errorf("the error does not contain %q: %v", part, err)
		}
	}
}

func TestAdvanceLockComparesTokens(t *testing.T) {
	eachDatabase(t, func(t *testing.T, db database) {
		for _, step := range []struct {
			token uint64
			want  error
		}{
			{5, nil}, {5, nil}, {4, fence.ErrStale}, {9, nil}, {5, fence.ErrStale},
			{math.MaxInt64, nil}, {math.MaxInt64 - 1, fence.ErrStale},
		} {
			wantErr(t, fmt.Sprint("token ", step.token), db.commitToken(lockOf(step.token)), step.want)
		}
	})
}

func TestAdvanceLockReportsBothTokens(t *testing.T) {
	eachDatabase(t, func(t *testing.T, db database) {
		testutil.Must(t, db.commitToken(lockOf(41, "b")))
		err := db.commitToken(lockOf(3, "c", "b", "a"))
		if stale, ok := errors.AsType[*fence.StaleError](err); !ok || *stale != (fence.StaleError{Name: "b", Token: 3, StoredToken: 41}) {
			t.Fatalf("got %#v", err)
		}
		wantMessage(t, err, `token 3 for "b"`, "has token 41", "Another client", "docs/troubleshooting.md#stale-tokens")
		wantNumber(t, db, "SELECT count(*) FROM sema_fence", 1)

		db.must(inlineStatement(t, "docs/troubleshooting.md", "Stale tokens", "DELETE"))
		wantErr(t, "after the reset", db.commitToken(lockOf(3, "c", "b", "a")), nil)
		wantNumber(t, db, "SELECT count(*) FROM sema_fence WHERE token = 3", 3)
	})
}

func TestAdvanceLockNeedsTable(t *testing.T) {
	eachDatabase(t, func(t *testing.T, db database) {
		db.must("DROP TABLE sema_fence")
		setting, schema := "search_path", "fence.Schema"
		if db.mysql {
			setting, schema = "database", "fence.MySQLSchema"
		}
		wantMessage(t, db.commitToken(lockOf(5)), "does not exist in the connection's "+setting, "one table", schema)
	})
}

// Every check names search_path, and rejects a stale token once that is corrected.
func TestTableInAnotherSchema(t *testing.T) {
	db := openForHolders(t)
	db.commit(db.enters("6"))
	db.must("ALTER SCHEMA public RENAME TO shop")
	corrected := db
	corrected.DB = connect(t, "pgx", db.dsn+" search_path=shop")

	ctx := t.Context()
	for name, checkStale := range map[string]func(database) error{
		"AdvanceLock":           func(db database) error { return db.commitToken(lockOf(5, "report")) },
		"Postgres.Advance":      func(db database) error { return fence.Postgres{DB: db.DB}.Advance(ctx, "report", 5) },
		"Postgres.AdvanceFence": func(db database) error { return fence.Postgres{DB: db.DB}.AdvanceFence(ctx, "report", "5") },
		"Advance": func(db database) error {
			return db.transact(func(tx *sql.Tx) error { return fence.Advance(ctx, tx, "report", 5) })
		},
		"Enter": func(db database) error {
			return db.transact(func(tx *sql.Tx) error { return fence.Enter(ctx, tx, "report", "5") })
		},
	} {
		t.Run(name, func(t *testing.T) {
			wantMessage(t, checkStale(db), "search_path", "one table")
			wantErr(t, "with the right search_path", checkStale(corrected), fence.ErrStale)
		})
	}
}

func TestAdvanceLockNeedsOpenTransaction(t *testing.T) {
	eachDatabase(t, func(t *testing.T, db database) {
		tx := db.begin(nil)
		db.commit(tx)
		wantErr(t, "after Commit", check(tx, lockOf(5)), sema.ErrInvalid)

		tx = db.begin(nil)
		changed(t, tx, "COMMIT")
		wantErr(t, "after a COMMIT statement", check(tx, lockOf(5)), sema.ErrInvalid)
		wantNumber(t, db, "SELECT count(*) FROM sema_fence", 0)
	})
}

// Names that a collation or a character set could confuse have separate rows.
func TestAdvanceLockComparesNamesAsBytes(t *testing.T) {
	long := strings.Repeat("é", 255)
	names := []string{"a", "A", "á", "a\u0301", "a ", "a  ", "ss", "ß", "?", "日", "本", "🔒", "🔑", `'\`, "1", "01", long + "ab", long + "ac"}
	eachDatabase(t, func(t *testing.T, db database) {
		connections := []database{db}
		if db.mysql {
			connections = append(connections, db.with("charset=latin1"), db.with("charset=utf8mb3&interpolateParams=true"), db.with("sql_mode=''"))
		}
		for _, writer := range connections {
			db.must("DELETE FROM sema_fence")
			for i, name := range names { // each token is lower than all before it
				wantErr(t, name, writer.commitToken(lockOf(uint64(100-i), name)), nil)
			}
			for _, name := range names {
				wantErr(t, name, db.commitToken(lockOf(1, name)), fence.ErrStale)
			}
		}
	})
}

// The next holder waits for the open transaction of the previous one, and then reads its writes.
func TestAdvanceLockWaitsAndThenReadsLatestData(t *testing.T) {
	levels := []sql.IsolationLevel{sql.LevelReadUncommitted, sql.LevelReadCommitted, sql.LevelRepeatableRead, sql.LevelSerializable}
	eachDatabase(t, func(t *testing.T, db database) {
		for _, level := range levels {
			for _, rowExists := range []bool{false, true} {
				db.must("DELETE FROM sema_fence")
				db.must("UPDATE account SET balance = 0")
				if rowExists {
					testutil.Must(t, db.commitToken(lockOf(3)))
				}
				options := &sql.TxOptions{Isolation: level}
				old := db.begin(options)
				testutil.Must(t, check(old, lockOf(5)))
				next := db.begin(options)
				done := startCheck(next, lockOf(9, "a", "account/7")) // it locks "a" before it waits
				db.untilBlocked("the next holder")
				testutil.Must(t, add(old, 7, 1))
				db.commit(old)

				err := testutil.Receive(t, "the next holder", done)
				if !db.mysql && level >= sql.LevelRepeatableRead {
					if !lostRace(err) {
						t.Errorf("%v: %v, want a serialization failure", level, err)
					}
				} else {
					wantErr(t, level.String(), err, nil)
					wantNumber(t, next, readBalance, 1)
				}
				testutil.Must(t, next.Rollback())
			}
		}
	})
}

func TestAdvanceLockRejectsHolderThatWaited(t *testing.T) {
	eachDatabase(t, func(t *testing.T, db database) {
		newer := db.begin(nil)
		testutil.Must(t, check(newer, lockOf(9)))
		done := startCheck(db.begin(nil), lockOf(5))
		db.untilBlocked("the old holder")
		db.commit(newer)
		wantErr(t, "the old holder", testutil.Receive(t, "the old holder", done), fence.ErrStale)
	})
}

func TestAdvanceLockWithSavepoints(t *testing.T) {
	eachDatabase(t, func(t *testing.T, db database) {
		db.deposits(3)
		tx := db.begin(nil)
		changed(t, tx, "SAVEPOINT early")
		testutil.Must(t, check(tx, lockOf(5)))
		changed(t, tx, "SAVEPOINT late")
		changed(t, tx, "ROLLBACK TO SAVEPOINT late")
		wantNumber(t, tx, readToken, 5)

		changed(t, tx, "ROLLBACK TO SAVEPOINT early") // undoes the check
		wantNumber(t, tx, readToken, 3)
		testutil.Must(t, check(tx, lockOf(5)))
		testutil.Must(t, check(tx, lockOf(5)))
		changed(t, tx, "RELEASE SAVEPOINT early")

		done := startCheck(db.begin(nil), lockOf(4))
		db.untilBlocked("the old holder")
		db.commit(tx)
		wantErr(t, "the old holder", testutil.Receive(t, "the old holder", done), fence.ErrStale)
	})
}

func TestAdvanceLockLimitsIdleTime(t *testing.T) {
	tx := open(t).begin(nil)
	testutil.Must(t, check(tx, lockOf(5)))
	wantNumber(t, tx, "SELECT setting FROM pg_settings WHERE name = 'idle_in_transaction_session_timeout'", fence.IdleLimit.Milliseconds())
}

// Two multi-locks that list their names in opposite orders lock the rows in the same order.
func TestAdvanceLockDoesNotDeadlock(t *testing.T) {
	eachDatabase(t, func(t *testing.T, db database) {
		first := db.begin(nil)
		testutil.Must(t, check(first, lockOf(5, "a")))
		done := startCheck(db.begin(nil), lockOf(9, "b", "a"))
		db.untilBlocked("the second holder")
		wantErr(t, "the first holder", check(first, lockOf(5, "a", "b")), nil)
		db.commit(first)
		wantErr(t, "the second holder", testutil.Receive(t, "the second holder", done), nil)
	})
}

// A transfer from account 7 to account 8 loses its lock, and a deposit then acquires only the second name.
func TestAdvanceLockTransferAgainstDeposit(t *testing.T) {
	eachDatabase(t, func(t *testing.T, db database) {
		fake := sematest.New(t)
		lockBoth := func() (transfer, deposit sema.Info) {
			first, err := fake.Lock(t.Context(), "account/7", client.LockOptions{Also: []sema.Part{{Name: "account/8"}}})
			testutil.Must(t, err)
			fake.Lose("account/7")
			second, err := fake.Lock(t.Context(), "account/8", client.LockOptions{})
			testutil.Must(t, err)
			testutil.Must(t, second.Unlock(t.Context()))
			return first.Info(), second.Info()
		}

		transferLock, depositLock := lockBoth()
		transfer := db.begin(nil)
		testutil.Must(t, check(transfer, transferLock))
		deposit := db.begin(nil)
		done := startCheck(deposit, depositLock)
		db.untilBlocked("the deposit")
		testutil.Must(t, add(transfer, 7, -10))
		testutil.Must(t, add(transfer, 8, 10))
		db.commit(transfer)
		testutil.Must(t, testutil.Receive(t, "the deposit", done))
		testutil.Must(t, add(deposit, 8, 1))
		db.commit(deposit)
		wantNumber(t, db, "SELECT balance FROM account WHERE id = 8", 11)

		transferLock, depositLock = lockBoth()
		testutil.Must(t, db.commitToken(depositLock))
		wantErr(t, "a transfer after the deposit's check", db.commitToken(transferLock), fence.ErrStale)
	})
}

// Transactions with one token do not exclude each other through the lock, so only the check orders them.
func TestAdvanceLockSerializesTransactions(t *testing.T) {
	const rounds = 15
	eachDatabase(t, func(t *testing.T, db database) {
		var workers sync.WaitGroup
		for _, accounts := range [][]int64{{7, 8}, {8, 7}, {7}, {8}} {
			var names []string
			for _, account := range accounts {
				names = append(names, fmt.Sprint("account/", account))
			}
			addToAll := func(tx *sql.Tx) error {
				err := check(tx, lockOf(5, names...))
				for _, account := range accounts {
					err = errors.Join(err, add(tx, account, 1))
				}
				return err
			}
			workers.Go(func() {
				for range rounds {
					wantErr(t, fmt.Sprint(names), db.transact(addToAll), nil)
				}
			})
		}
		workers.Wait()
		wantNumber(t, db, "SELECT sum(balance) FROM account", 6*rounds)
	})
}
