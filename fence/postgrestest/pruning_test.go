//go:build unix

package postgrestest_test

import (
	"strconv"
	"strings"
	"testing"

	"github.com/semanode/sema/fence"
	"github.com/semanode/sema/internal/testutil"
)

// startPruning runs the first step of the guide's procedure, and returns the statement to run after the wait.
func (db database) startPruning() string {
	t := db.t
	t.Helper()
	recorded := number(t, db, inlineStatement(t, detailsPage, "Pruning", "SELECT"))
	deletion := inlineStatement(t, detailsPage, "Pruning", "DELETE")
	return strings.Replace(deletion, "RECORDED", strconv.FormatInt(recorded, 10), 1)
}

func TestRecipePruningKeepsRowsThatRejectRecentHolders(t *testing.T) {
	eachDatabase(t, func(t *testing.T, db database) {
		testutil.Must(t, db.commitToken(lockOf(1, "old")))
		testutil.Must(t, db.commitToken(lockOf(2, "reused")))
		testutil.Must(t, db.commitToken(lockOf(3, "newest")))
		deletion := db.startPruning()

		// During the wait, the holders of tokens 4 and 6 pause, and their successors finish the work.
		testutil.Must(t, db.commitToken(lockOf(5, "reused")))
		testutil.Must(t, db.commitToken(lockOf(7, "new")))
		wantRows(t, deletion, db.must(deletion), 1)

		wantErr(t, "a stale holder of a reused name", db.commitToken(lockOf(4, "reused")), fence.ErrStale)
		wantErr(t, "a stale holder of a new name", db.commitToken(lockOf(6, "new")), fence.ErrStale)
		wantErr(t, "a new holder of a pruned name", db.commitToken(lockOf(9, "old")), nil)
		wantErr(t, "its predecessor", db.commitToken(lockOf(8, "old")), fence.ErrStale)
	})
}

func TestRecipePruningDeletesSharedHoldersWithTheirRow(t *testing.T) {
	const countHolders = "SELECT count(*) FROM sema_fence_holder WHERE resource = 'report'"
	db := openForHolders(t)
	db.commit(db.enters("2,1"))
	testutil.Must(t, db.commitToken(lockOf(3)))
	deletion := db.startPruning()
	db.must(deletion)
	wantNumber(t, db, countHolders, 0)

	db.commit(db.enters("6,5"))
	db.must(deletion)
	wantNumber(t, db, countHolders, 2)
	_, err := enter(db, "4")
	wantErr(t, "a former holder", err, fence.ErrStale)
}
