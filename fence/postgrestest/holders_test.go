//go:build unix

package postgrestest_test

import (
	"context"
	"database/sql"
	"errors"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fence"
	"github.com/semanode/sema/fence/internal/storetest"
)

// The statements of docs/guides/fencing-shared.md.
const (
	fencedReports = `CREATE TABLE report (
	id    bigint   PRIMARY KEY,
	body  text     NOT NULL,
	fence bigint[] NOT NULL CHECK (fence[1] > 0)
)`

	fencedUpdate = `UPDATE report SET body = $1, fence = greatest(fence, $2::bigint[])
WHERE id = $3 AND (($2::bigint[])[1] >= fence[1] OR ($2::bigint[])[1] = ANY (fence))`

	fencedUpsert = `INSERT INTO report AS r (id, body, fence) VALUES ($3, $1, $2::bigint[])
ON CONFLICT (id) DO UPDATE SET body = excluded.body, fence = greatest(r.fence, excluded.fence)
WHERE excluded.fence[1] >= r.fence[1] OR excluded.fence[1] = ANY (r.fence)`

	addFence = `ALTER TABLE report ADD COLUMN fence bigint[]`

	mixedUpdate = `UPDATE report SET body = $1, token = greatest(token, ($2::bigint[])[1]), fence = greatest(fence, $2::bigint[])
WHERE id = $3 AND (($2::bigint[])[1] >= token OR (token = fence[1] AND ($2::bigint[])[1] = ANY (fence)))`
)

func openForHolders(t *testing.T) database {
	t.Helper()
	db := open(t)
	db.must(fence.HoldersSchema)
	db.must(fence.HoldersSchema) // may be run repeatedly
	return db
}

// enter begins a holder's transaction.
func enter(db database, text string) (*sql.Tx, error) {
	db.t.Helper()
	ctx := context.WithoutCancel(db.t.Context())
	if err := (fence.Postgres{DB: db.DB}).AdvanceFence(ctx, "report", text); err != nil {
		return nil, err
	}
	tx := db.begin(nil)
	return tx, fence.Enter(ctx, tx, "report", text)
}

func (db database) enters(text string) *sql.Tx {
	db.t.Helper()
	tx, err := enter(db, text)
	wantErr(db.t, text, err, nil)
	return tx
}

func TestConcurrentHoldersDoNotWait(t *testing.T) {
	db := openForHolders(t)
	one := db.enters("5")
	two := db.enters("6,5") // newer, while the transaction of the first is open
	again := db.enters("5")
	three := db.enters("7,6,5")
	for _, tx := range []*sql.Tx{three, one, two, again} {
		db.commit(tx)
	}
	db.commit(db.enters("5"))
}

// A newer holder waits only for the transactions of former holders. Those cannot enter new transactions
// in the meantime, even if they always keep one open.
func TestNewHolderWaitsForFormerHolders(t *testing.T) {
	db := openForHolders(t)
	former := db.enters("5")
	concurrent := db.enters("6,5")
	done := make(chan error, 1)
	go func() {
		done <- fence.Postgres{DB: db.DB}.AdvanceFence(context.WithoutCancel(t.Context()), "report", "7,6")
	}()
	db.untilBlocked("the newer one")
	_, err := enter(db, "5")
	wantErr(t, "the former holder, again", err, fence.ErrStale)
	wantErr(t, "its write in time", write(t, former, "in time", 5), nil)
	db.commit(former)
	wantErr(t, "the newer one", <-done, nil)
	newer := db.enters("7,6")
	db.commit(concurrent)
	db.commit(newer)
}

// A former holder's transaction has started and read before the newer holder arrives.
func TestEnterAfterAStaleRead(t *testing.T) {
	for level, want := range map[sql.IsolationLevel]func(error) bool{
		sql.LevelReadCommitted:  func(err error) bool { return errors.Is(err, fence.ErrStale) },
		sql.LevelRepeatableRead: lostRace,
		sql.LevelSerializable:   lostRace,
	} {
		t.Run(level.String(), func(t *testing.T) {
			db := openForHolders(t)
			db.commit(db.enters("5"))
			former := db.begin(&sql.TxOptions{Isolation: level})
			var reports int
			if err := former.QueryRow("SELECT count(*) FROM report").Scan(&reports); err != nil {
				t.Fatal(err)
			}
			db.commit(db.enters("7,6"))
			if err := fence.Enter(context.WithoutCancel(t.Context()), former, "report", "5"); !want(err) {
				t.Errorf("the former holder enters: %v", err)
			}
		})
	}
}

// A program that uses only tokens acts as an exclusive holder, even toward programs that use fences on
// the same resource.
func TestAdvanceActsAsExclusiveHolder(t *testing.T) {
	db := openForHolders(t)
	db.holderWrites("a token alone", 4)
	first := db.enters("5")
	second := db.enters("6,5")
	exclusiveDone := startHolder(t, db, 8)
	db.untilBlocked("the exclusive holder")
	db.commit(first)
	db.commit(second)
	wantErr(t, "the exclusive holder", <-exclusiveDone, nil)
	db.wantReport("waited", 8)
	_, err := enter(db, "6,5")
	wantErr(t, "a former holder", err, fence.ErrStale)

	exclusive := db.begin(nil)
	wantErr(t, "the next exclusive holder", advance(t, exclusive, 9), nil)
	done := make(chan error, 1)
	go func() {
		_, err := enter(db, "11")
		done <- err
	}()
	db.untilBlocked("the holder after it")
	db.commit(exclusive)
	wantErr(t, "the holder after it", <-done, nil)
	wantErr(t, "the exclusive holder, late", advance(t, db.begin(nil), 9), fence.ErrStale)
}

// A program that uses only tokens needs no access to the new table: neither its privileges nor its
// search_path must change.
func TestOldProgramsNeedNoNewPrivileges(t *testing.T) {
	db := openForHolders(t)
	db.must("CREATE ROLE old_program")
	defer db.must("DROP OWNED BY old_program; DROP ROLE old_program")
	db.must("GRANT SELECT, INSERT, UPDATE ON sema_fence TO old_program")
	db.commit(db.enters("5"))
	tx := db.begin(nil)
	for _, statement := range []string{
		"SET LOCAL ROLE old_program",
		"SET LOCAL search_path = ''",
		`INSERT INTO public.sema_fence AS f (resource, token) VALUES ('report', 9)
ON CONFLICT (resource) DO UPDATE SET token = excluded.token WHERE f.token <= excluded.token`,
	} {
		changed(t, tx, statement)
	}
	db.commit(tx)
	_, err := enter(db, "5")
	wantErr(t, "a former holder", err, fence.ErrStale)
}

func TestEnterHistories(t *testing.T) {
	db := openForHolders(t)
	for name, old := range map[string]func(exclusive bool) bool{
		"with fences":                func(bool) bool { return false },
		"exclusive ones with tokens": func(exclusive bool) bool { return exclusive && rand.IntN(2) == 0 },
		"some with tokens":           func(bool) bool { return rand.IntN(2) == 0 },
	} {
		t.Run(name, func(t *testing.T) {
			var allowed []string
			if name == "some with tokens" {
				allowed = []string{storetest.ValidRejected} // writers with plain tokens act as exclusive holders
			}
			storetest.Histories(t, 20, func() func(storetest.Writer) bool {
				db.must("DELETE FROM sema_fence")
				return func(w storetest.Writer) bool {
					var tx *sql.Tx
					var err error
					if old(w.Exclusive) {
						tx = db.begin(nil)
						err = advance(t, tx, w.Token)
					} else {
						tx, err = enter(db, w.Fence)
					}
					if err != nil && !errors.Is(err, fence.ErrStale) {
						t.Fatal(err)
					}
					if tx != nil {
						db.commit(tx)
					}
					return err == nil
				}
			}, allowed...)
		})
	}
}

func TestEnterLargePool(t *testing.T) {
	db := openForHolders(t)
	storetest.LargePool(t, func(w storetest.Writer) bool {
		tx, err := enter(db, w.Fence)
		if err != nil && !errors.Is(err, fence.ErrStale) {
			t.Fatal(err)
		}
		if tx != nil {
			db.commit(tx)
		}
		return err == nil
	})
}

func TestConcurrentTransactions(t *testing.T) {
	db := openForHolders(t)
	storetest.Concurrent(t, 100, func(text string, inside func()) {
		tx, err := enter(db, text)
		if err == nil {
			inside()
		} else if !errors.Is(err, fence.ErrStale) {
			t.Errorf("%s: %v", text, err)
		}
		if tx != nil {
			wantErr(t, text, tx.Rollback(), nil)
		}
	})
}

// A missing table or AdvanceFence call is reported as such, not as a stale token.
func TestEnterNeedsPreparation(t *testing.T) {
	db := open(t)
	for _, err := range []error{
		fence.Enter(t.Context(), db.begin(nil), "report", "5"),
		fence.Postgres{DB: db.DB}.AdvanceFence(t.Context(), "report", "5"),
	} {
		if err == nil || !strings.Contains(err.Error(), "HoldersSchema") {
			t.Errorf("without the table: %v, want a hint at HoldersSchema", err)
		}
	}
	db.must(fence.HoldersSchema)
	for _, kept := range []string{"", "4"} {
		if kept != "" {
			db.commit(db.enters(kept))
		}
		if err := fence.Enter(t.Context(), db.begin(nil), "report", "5"); err == nil || !strings.Contains(err.Error(), "AdvanceFence") {
			t.Errorf("after %q, without a call before the transaction: %v, want a hint at AdvanceFence", kept, err)
		}
	}
	for _, text := range []string{"", "0", "{5}", "9223372036854775808"} {
		wantErr(t, text, fence.Enter(t.Context(), db.begin(nil), "report", text), sema.ErrInvalid)
	}
}

func TestFencedStatements(t *testing.T) {
	for name, statement := range map[string]string{"update": fencedUpdate, "upsert": fencedUpsert} {
		t.Run(name, func(t *testing.T) {
			db := open(t)
			db.must("DROP TABLE report")
			db.must(fencedReports)
			id := 0
			newRow := func() func(storetest.Writer) bool {
				if id++; name == "update" {
					db.must("INSERT INTO report VALUES ($1, '', '{1}')", id)
				}
				return func(w storetest.Writer) bool { return db.must(statement, "", "{"+w.Fence+"}", id) == 1 }
			}
			storetest.Histories(t, 75, newRow)
			storetest.LargePool(t, newRow())
		})
	}
}

// Old writers, which use only the token column, share a row with new writers that use fences.
func TestTokensMixedWithFences(t *testing.T) {
	db := open(t)
	db.must(addFence)
	id := 0
	row := func() int {
		id++
		db.must("INSERT INTO report VALUES ($1, '', 1)", id) // as the old programs did
		return id
	}
	t.Run("large pool", func(t *testing.T) {
		id := row()
		storetest.LargePool(t, func(w storetest.Writer) bool { return db.must(mixedUpdate, "", "{"+w.Fence+"}", id) == 1 })
	})
	t.Run("exclusive locks", func(t *testing.T) {
		random := rand.New(rand.NewPCG(1, 2))
		storetest.Histories(t, 75, func() func(storetest.Writer) bool {
			id := row()
			return func(w storetest.Writer) bool {
				if w.Exclusive && random.IntN(2) == 0 {
					return db.must(guardedUpdate, "", w.Token, id) == 1
				}
				return db.must(mixedUpdate, "", "{"+w.Fence+"}", id) == 1
			}
		})
	})
	t.Run("any lock", func(t *testing.T) { // an old writer acts as an exclusive holder, so it locks out others
		random := rand.New(rand.NewPCG(1, 2))
		storetest.Histories(t, 75, func() func(storetest.Writer) bool {
			id := row()
			return func(w storetest.Writer) bool {
				if random.IntN(2) == 0 {
					return db.must(guardedUpdate, "", w.Token, id) == 1
				}
				return db.must(mixedUpdate, "", "{"+w.Fence+"}", id) == 1
			}
		}, storetest.ValidRejected)
	})
}
