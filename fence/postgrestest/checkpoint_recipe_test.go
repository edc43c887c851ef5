//go:build unix

package postgrestest_test

import (
	"context"
	"database/sql"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/fence"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/sematest"
)

func consume(ctx context.Context, db *sql.DB, shard string, lock *client.Lock, run func(context.Context) (int64, error)) error {
	position, runErr := run(ctx) // until ctx is canceled

	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 15*time.Second)
	defer cancel()
	return errors.Join(runErr, saveCheckpoint(ctx, db, shard, lock, position))
}

func saveCheckpoint(ctx context.Context, db *sql.DB, shard string, lock *client.Lock, position int64) error {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	if err := fence.AdvanceLock(ctx, tx, lock.Info()); err != nil {
		return err
	}
	if _, err := tx.ExecContext(ctx, "UPDATE checkpoint SET position = $1 WHERE shard = $2", position, shard); err != nil {
		return err
	}
	return tx.Commit()
}

func TestCheckpointCodeMatchesRecipe(t *testing.T) {
	blocks := codeBlocks(t, "docs/guides/elections.md", "go")
	i := slices.IndexFunc(blocks, func(code string) bool { return strings.HasPrefix(code, "func consume(") })
	if i < 0 || !strings.Contains(readPage(t, "fence/postgrestest/checkpoint_recipe_test.go"), blocks[i]) {
		t.Error("the tests do not run the recipe's code")
	}
}

const readCheckpoint = "SELECT position FROM checkpoint WHERE shard = 'eu'"

func openCheckpoints(t *testing.T) database {
	db := open(t)
	db.must("CREATE TABLE checkpoint (shard text PRIMARY KEY, position bigint NOT NULL CHECK (position >= 0))")
	db.must("INSERT INTO checkpoint VALUES ('eu', 0)")
	return db
}

// A consumer is a worker whose first call runs the recipe.
type consumer struct {
	stop    context.CancelFunc
	started chan int64 // receives the checkpoint that the call has read
	done    chan error // receives the result of the recipe
}

func startConsumer(db database, c *client.Client, run func(context.Context) (int64, error)) consumer {
	ctx, stop := context.WithCancel(db.t.Context())
	w := consumer{stop: stop, started: make(chan int64, 1), done: make(chan error, 1)}
	work := func(ctx context.Context, shard string, lock *client.Lock) error {
		defer stop()
		position, err := loadCheckpoint(ctx, db, lock)
		if err != nil {
			db.t.Errorf("load the checkpoint: %v", err)
		}
		w.started <- position
		w.done <- consume(ctx, db.DB, shard, lock, run)
		return nil
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = c.Spread(ctx, "feeds", []string{"eu"}, client.LockOptions{}, work) // returns the cause of ctx
	}()
	db.t.Cleanup(func() { <-ended })
	return w
}

func loadCheckpoint(ctx context.Context, db database, lock *client.Lock) (position int64, err error) {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return 0, err
	}
	defer tx.Rollback()
	if err := fence.AdvanceLock(ctx, tx, lock.Info()); err != nil {
		return 0, err
	}
	if err := tx.QueryRowContext(ctx, readCheckpoint).Scan(&position); err != nil {
		return 0, err
	}
	return position, tx.Commit()
}

// reach returns a consumer that is at the given position when it is canceled.
func reach(position int64) func(context.Context) (int64, error) {
	return func(ctx context.Context) (int64, error) {
		<-ctx.Done()
		return position, ctx.Err()
	}
}

func TestRecipeCheckpointPrecedesSuccessor(t *testing.T) {
	db := openCheckpoints(t)
	fake := sematest.New(t)
	old := startConsumer(db, fake.NewClient(), reach(42))
	testutil.Receive(t, "the first call", old.started)
	next := startConsumer(db, fake.NewClient(), reach(43))
	old.stop()
	if got := testutil.Receive(t, "the successor's call", next.started); got != 42 {
		t.Errorf("the successor starts at %d, want 42", got)
	}
}

func TestRecipeCheckpointIsRejectedAfterLoss(t *testing.T) {
	db := openCheckpoints(t)
	fake := sematest.New(t)
	paused, resume := context.WithCancel(t.Context())
	defer resume()
	old := startConsumer(db, fake.NewClient(), func(context.Context) (int64, error) { return reach(42)(paused) })
	testutil.Receive(t, "the first call", old.started)
	old.stop()
	fake.Lose("feeds/shards/eu")
	next := startConsumer(db, fake.NewClient(), reach(43))
	testutil.Receive(t, "the successor's call", next.started)

	resume()
	wantErr(t, "the old holder", testutil.Receive(t, "the old holder's result", old.done), fence.ErrStale)
	wantNumber(t, db, readCheckpoint, 0)
}

func TestRecipeCheckpointIsSavedAfterFailedWork(t *testing.T) {
	db := openCheckpoints(t)
	errFeed := errors.New("the feed is down")
	w := startConsumer(db, sematest.New(t).Client, func(context.Context) (int64, error) { return 7, errFeed })
	wantErr(t, "the recipe", testutil.Receive(t, "the result", w.done), errFeed)
	wantNumber(t, db, readCheckpoint, 7)
}

func TestRecipeReturnsFailedCheckpoint(t *testing.T) {
	db := openCheckpoints(t)
	w := startConsumer(db, sematest.New(t).Client, reach(-1))
	testutil.Receive(t, "the call", w.started)
	w.stop()
	wantMessage(t, testutil.Receive(t, "the result", w.done), "violates check constraint")
}
