package examples_test

import (
	"context"
	"testing"
	"time"

	"github.com/semanode/sema/fence"
	"github.com/semanode/sema/testcluster"
)

// This is a minimal fault-injection test. See docs/guides/testing.md for more.
func TestFencedWrite(t *testing.T) {
	var db fence.Memory // a store that rejects stale tokens
	opts := testcluster.ExerciseOptions{Duration: 5 * time.Minute}
	testcluster.Exercise(t, opts, func(ctx context.Context, lock *testcluster.Held) error {
		return lock.Do("write", func() error { return db.Advance(ctx, lock.Name(), lock.Token()) })
	})
}
