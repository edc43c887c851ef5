//go:build unix

package postgrestest_test

import (
	"math"
	"strings"
	"testing"
)

// The statements of docs/guides/fencing-details.md.
const (
	guardedUpdate = `UPDATE report SET body = $1, token = $2 WHERE id = $3 AND token <= $2`

	guardedUpsert = `INSERT INTO report AS r (id, body, token) VALUES ($3, $1, $2)
ON CONFLICT (id) DO UPDATE SET body = excluded.body, token = excluded.token
WHERE r.token <= excluded.token`
)

// The documentation has the same statements as these tests.
func TestDocumentation(t *testing.T) {
	for page, statements := range map[string][]string{
		detailsPage: {reports, guardedUpdate, guardedUpsert, selectForUpdate},
		sharedPage:  {fencedReports, fencedUpdate, fencedUpsert, addFence, mixedUpdate},
	} {
		for _, statement := range statements {
			if !strings.Contains(squeeze(readPage(t, page)), squeeze(statement)) {
				t.Errorf("%s does not show\n%s", page, statement)
			}
		}
	}
}

func TestGuardedStatements(t *testing.T) {
	for name, statement := range map[string]string{"update": guardedUpdate, "upsert": guardedUpsert} {
		t.Run(name, func(t *testing.T) {
			db := open(t)
			db.must(guardedUpsert, "first", uint64(5), 7)
			for _, step := range []struct {
				body  string
				token uint64
				rows  int64
			}{
				{"equal", 5, 1},
				{"lower", 4, 0},
				{"next holder", 9, 1},
				{"the stalled one, late", 5, 0},
				{"next holder again", 9, 1},
				{"last", math.MaxInt64, 1},
				{"before the last", math.MaxInt64 - 1, 0},
			} {
				before := report(t, db)
				wantRows(t, step.body, db.must(statement, step.body, step.token, 7), step.rows)
				if step.rows == 1 {
					db.wantReport(step.body, step.token)
				} else if after := report(t, db); after != before {
					t.Errorf("%s: the rejected write changed the row to %s from %s", step.body, after, before)
				}
			}
		})
	}
}

// report returns the whole row with its version: xmin is the transaction that wrote it.
func report(t *testing.T, db database) (row string) {
	t.Helper()
	if err := db.QueryRowContext(t.Context(), "SELECT r::text || ' ' || xmin FROM report r WHERE id = 7").Scan(&row); err != nil {
		t.Fatal(err)
	}
	return row
}

// An update of a missing row changes nothing, just as a stale one does.
func TestGuardedUpdateNeedsTheRow(t *testing.T) {
	db := open(t)
	wantRows(t, "an update without the row", db.must(guardedUpdate, "first", uint64(5), 7), 0)
	wantRows(t, "an upsert without the row", db.must(guardedUpsert, "first", uint64(5), 7), 1)
	db.wantReport("first", 5)
}

// The old holder reads, the new one commits, and then the old one writes.
func TestGuardedStatementsAfterAStaleRead(t *testing.T) {
	for name, statement := range map[string]string{"update": guardedUpdate, "upsert": guardedUpsert} {
		t.Run(name, func(t *testing.T) {
			db := open(t)
			db.must(guardedUpsert, "first", uint64(5), 7)
			old := db.begin(nil)
			var seen uint64
			if err := old.QueryRow("SELECT token FROM report WHERE id = 7").Scan(&seen); err != nil || seen != 5 {
				t.Fatalf("the old one sees token %d, %v", seen, err)
			}
			wantRows(t, "new", db.must(statement, "new", uint64(9), 7), 1)
			wantRows(t, "old", changed(t, old, statement, "old", uint64(5), 7), 0)
			db.commit(old)
			db.wantReport("new", 9)
		})
	}
}

// The old holder's statement waits for the new holder's row lock. It then changes nothing if the new
// holder commits, and writes if that rolls back.
func TestGuardedStatementsOldWaits(t *testing.T) {
	for name, statement := range map[string]string{"update": guardedUpdate, "upsert": guardedUpsert} {
		for end, want := range map[string]int64{"commit": 0, "rollback": 1} {
			t.Run(name+", "+end, func(t *testing.T) {
				db := open(t)
				db.must(guardedUpsert, "first", uint64(5), 7)
				newer := db.begin(nil)
				wantRows(t, "new", changed(t, newer, statement, "new", uint64(9), 7), 1)
				type result struct {
					rows int64
					err  error
				}
				old := make(chan result, 1)
				go func() {
					rows, err := run(t, db, statement, "old", uint64(5), 7)
					old <- result{rows, err}
				}()
				db.untilBlocked("the old one's write")
				if end == "commit" {
					db.commit(newer)
				} else if err := newer.Rollback(); err != nil {
					t.Fatal(err)
				}
				got := <-old
				wantErr(t, "old", got.err, nil)
				wantRows(t, "old", got.rows, want)
				if want == 0 {
					db.wantReport("new", 9)
				} else {
					db.wantReport("old", 5)
				}
			})
		}
	}
}

// The documentation warns of a check and a write in separate statements. If this test fails, the
// warning can be removed.
func TestSeparateCheckAndWriteLoseTheUpdate(t *testing.T) {
	db := open(t)
	db.must(guardedUpsert, "first", uint64(5), 7)
	old := db.begin(nil)
	var fresh bool
	if err := old.QueryRow("SELECT token <= $1 FROM report WHERE id = 7", uint64(5)).Scan(&fresh); err != nil || !fresh {
		t.Fatalf("the old one's check: %v, %v", fresh, err)
	}
	wantRows(t, "new", db.must(guardedUpdate, "new", uint64(9), 7), 1)
	wantRows(t, "old", changed(t, old, "UPDATE report SET body = $1 WHERE id = $2", "old", 7), 1)
	db.commit(old)
	db.wantReport("old", 9) // the old holder's text with the new holder's token
}

// A token beyond the range of bigint is rejected if it is passed as a uint64. If it is converted first,
// it becomes negative and violates the table's CHECK.
func TestTokensBeyondBigintAreRejected(t *testing.T) {
	db := open(t)
	db.must(guardedUpsert, "first", uint64(5), 7)
	for _, token := range []uint64{math.MaxInt64 + 1, math.MaxUint64} {
		for _, statement := range []string{guardedUpdate, guardedUpsert} {
			if _, err := run(t, db, statement, "huge", token, 7); err == nil {
				t.Errorf("token %d was accepted as a uint64", token)
			}
		}
		if _, err := run(t, db, guardedUpsert, "wrapped", int64(token), 8); err == nil {
			t.Errorf("token %d was accepted as %d", token, int64(token))
		}
	}
	db.wantReport("first", 5)
}
