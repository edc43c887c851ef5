package testcluster

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/testutil"
)

func TestRevokeSignalsTheHolderAndKeepsItsLease(t *testing.T) {
	Run(t, Options{}, func(t *testing.T, c *Cluster) {
		lock, err := c.Client().Lock(t.Context(), "job", client.LockOptions{Timeout: 3 * time.Second})
		if err != nil {
			t.Fatal(err)
		}
		if info := c.Revoke("job", 0); info.Token != lock.Token() {
			t.Errorf("Revoke returned token %d, want %d", info.Token, lock.Token())
		}
		<-lock.Context().Done()
		if cause := context.Cause(lock.Context()); !errors.Is(cause, sema.ErrRevoked) {
			t.Errorf("the cause is %v, want sema.ErrRevoked", cause)
		}
		if _, err := c.Client().TryLock(t.Context(), "job", client.LockOptions{}); !errors.Is(err, sema.ErrHeld) {
			t.Errorf("TryLock during the lease returned %v, want sema.ErrHeld", err)
		}
	})
}

func TestExerciseRevokesHoldersAndAppliesTheMaximum(t *testing.T) {
	testutil.Slow(t)
	var revoked, maximum atomic.Bool
	opts := ExerciseOptions{Options: Options{ElectionTimeout: 5 * time.Second}, Duration: 3 * time.Minute, Faults: []Fault{},
		Timeout: 3 * time.Second, RevokeEvery: 4 * time.Second, StallEvery: 1 << 20,
		Terms: sema.Terms{AtMost: 3 * time.Second, Also: sema.NewParts(sema.Part{Name: "other"})}}
	report := Examine(t, opts, func(ctx context.Context, _ *Held) error {
		<-ctx.Done()
		if cause := context.Cause(ctx); errors.Is(cause, sema.ErrMaxHoldTime) {
			maximum.Store(true)
		} else if errors.Is(cause, sema.ErrRevoked) {
			revoked.Store(true)
		}
		return nil
	})
	if !revoked.Load() || !maximum.Load() || len(report.Mistakes) > 0 {
		t.Errorf("stopped by a revocation: %v, by the maximum: %v; want both, and no mistakes in %v", revoked.Load(), maximum.Load(), report)
	}
}
