//go:build unix

package postgrestest_test

import (
	"context"
	"database/sql"
	"errors"
	"math"
	"sync"
	"testing"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fence"
	"github.com/semanode/sema/internal/testutil"
)

func TestAdvanceFuncComparesTokens(t *testing.T) {
	const highest = math.MaxInt64
	eachLayer(t, func(t *testing.T, db database, l layer) {
		for _, token := range []uint64{5, 5, highest} {
			testutil.Must(t, l.commitToken(t.Context(), held(token, "b")))
		}
		err := l.commitToken(t.Context(), held(highest-1, "c", "b", "a"))
		if stale, ok := errors.AsType[*fence.StaleError](err); !ok || *stale != (fence.StaleError{Name: "b", Token: highest - 1, StoredToken: highest}) {
			t.Errorf("got %#v", err)
		}
		wantNumber(t, db, "SELECT count(*) FROM sema_fence", 1)
	})
}

func TestAdvanceFuncRejectsPool(t *testing.T) {
	eachLayer(t, func(t *testing.T, db database, l layer) {
		for range 2 { // the second call uses cached statements
			err := l.checkPool(t.Context(), held(5))
			wantErr(t, "the pool", err, sema.ErrInvalid)
			wantMessage(t, err, "pool", "an open transaction")
		}
		wantNumber(t, db, "SELECT count(*) FROM sema_fence", 0)
	})
}

func TestAdvanceFuncRejectsInvalidArguments(t *testing.T) {
	tx := open(t).begin(nil)
	shared := lockOf(5)
	shared.SetSharing(sema.Sharing{Terms: sema.Terms{Shared: true}})
	wantErr(t, "a shared lock", fence.AdvanceFunc(t.Context(), tx.QueryContext, shared), sema.ErrInvalid)
	wantErr(t, "no token", fence.AdvanceFunc(t.Context(), tx.QueryContext, lockOf(0)), sema.ErrInvalid)
	wantErr(t, "no function", fence.AdvanceFunc[*sql.Rows](t.Context(), nil, lockOf(5)), sema.ErrInvalid)
}

func TestAdvanceFuncTreatsNamesAsData(t *testing.T) {
	names := []string{"?", "a??b", "@x", ":x", "$1", "$2", "$$", "%s", "it's", `\'`, `"`, "a; --", "/*", "{a,b}", "NULL", "🔒"}
	eachLayer(t, func(t *testing.T, db database, l layer) {
		for _, name := range names {
			wantErr(t, name, l.commitToken(t.Context(), held(5, name)), nil)
			wantErr(t, name, l.commitToken(t.Context(), held(4, name)), fence.ErrStale)
			wantRows(t, name, db.must("DELETE FROM sema_fence WHERE resource = $1 AND token = 5", name), 1)
		}
	})
}

func TestAdvanceFuncReturnsErrorsOfLayer(t *testing.T) {
	eachLayer(t, func(t *testing.T, db database, l layer) {
		canceled, cancel := context.WithCancel(t.Context())
		cancel()
		wantErr(t, "a canceled context", l.commitToken(canceled, held(5)), context.Canceled)

		var ended layerTx
		testutil.Must(t, l.transact(func(tx layerTx) error {
			ended = tx
			return nil
		}))
		if ended.check(t.Context(), held(5)) == nil {
			t.Error("the check passed after the commit")
		}

		db.must("DROP TABLE sema_fence")
		wantMessage(t, l.commitToken(t.Context(), held(5)), "does not exist", "fence.Schema")
	})
}

func TestAdvanceFuncLocksRowUntilCommit(t *testing.T) {
	eachLayer(t, func(t *testing.T, db database, l layer) {
		old := make(chan error, 1)
		testutil.Must(t, l.transact(func(tx layerTx) error {
			testutil.Must(t, tx.check(t.Context(), held(9)))
			go func() { old <- l.commitToken(t.Context(), held(5)) }()
			db.untilBlocked("the old holder")
			return nil
		}))
		wantErr(t, "the old holder", testutil.Receive(t, "the old holder", old), fence.ErrStale)
	})
}

// After PostgreSQL has ended the session of a paused holder, no layer may send its writes on another connection.
func TestAdvanceFuncHolderPausedBeyondIdleLimit(t *testing.T) {
	db := open(t)
	var holders sync.WaitGroup
	for name, openLayer := range layers {
		l := openLayer(db)
		holders.Go(func() { pauseUntilReplaced(t, l, name) })
	}
	t.Parallel() // IdleLimit passes during the sequential tests
	holders.Wait()
	wantNumber(t, db, readBalance, 0)
	wantNumber(t, db, "SELECT count(*) FROM sema_fence WHERE token = 9", int64(len(layers)))
}

// pauseUntilReplaced leaves a fenced transaction idle until the next holder has committed, and then writes in it.
func pauseUntilReplaced(t *testing.T, l layer, name string) {
	ctx, cancel := context.WithTimeout(t.Context(), 6*fence.IdleLimit)
	defer cancel()
	err := l.transact(func(tx layerTx) error {
		wantErr(t, name+": the old holder", tx.check(ctx, held(5, name)), nil)
		wantErr(t, name+": the next holder", l.commitToken(ctx, held(9, name)), nil)
		for range 2 { // a layer might reconnect after the first error
			if tx.exec("UPDATE account SET balance = 1") == nil {
				t.Errorf("%s: the old holder wrote after its pause", name)
			}
		}
		return nil
	})
	if err == nil {
		t.Errorf("%s: the old holder committed after its pause", name)
	}
	wantErr(t, name+": the old holder's retry", l.commitToken(ctx, held(5, name)), fence.ErrStale)
}

func TestMySQLIsRejectedByAdvanceFunc(t *testing.T) {
	eachMySQL(t, func(t *testing.T, db database) {
		tx := db.begin(nil)
		err := fence.AdvanceFunc(t.Context(), tx.QueryContext, lockOf(5))
		wantErr(t, "a transaction", err, sema.ErrInvalid)
		wantMessage(t, err, "MySQL or MariaDB", "fence.AdvanceLock")
		wantErr(t, "a pool", fence.AdvanceFunc(t.Context(), db.QueryContext, lockOf(5)), sema.ErrInvalid)
		wantNumber(t, tx, "SELECT count(*) FROM sema_fence", 0)
	})
}
