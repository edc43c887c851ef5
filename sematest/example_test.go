package sematest_test

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/sematest"
)

// nightly is the code under test. Only one of several machines should write the report.
func nightly(ctx context.Context, locks *client.Client, write func(ctx context.Context, token uint64) error) error {
	lock, err := locks.TryLock(ctx, "nightly-report", client.LockOptions{})
	if errors.Is(err, sema.ErrHeld) {
		return nil // another machine is writing it
	}
	if err != nil {
		return err
	}
	return errors.Join(write(lock.Context(), lock.Token()), lock.Unlock(ctx))
}

func TestNightlySkipsWhenLockIsHeld(t *testing.T) {
	locks := sematest.New(t)
	if _, err := locks.NewClient().Lock(t.Context(), "nightly-report", client.LockOptions{}); err != nil {
		t.Fatal(err)
	}
	err := nightly(t.Context(), locks.Client, func(context.Context, uint64) error {
		return errors.New("wrote the report without the lock")
	})
	if err != nil {
		t.Error(err)
	}
}

func TestNightlyStopsWhenTheLockIsLost(t *testing.T) {
	locks := sematest.New(t)
	err := nightly(t.Context(), locks.Client, func(ctx context.Context, _ uint64) error {
		locks.Lose("nightly-report")
		return context.Cause(ctx)
	})
	if !errors.Is(err, sema.ErrLost) {
		t.Errorf("nightly returned %v, want sema.ErrLost", err)
	}
}

// In a real test, pass the test's t to New. This example uses a stand-in.
func ExampleNew() {
	var t testing.TB = newT()
	defer t.(*exampleT).end()

	var locks sema.Service = sematest.New(t)
	info, err := locks.Acquire(context.Background(), "nightly-report", "host-7", sema.DefaultTimeout)
	fmt.Println(info.Status, err)
	// Output: ACQUIRED <nil>
}

// exampleT implements the methods of testing.TB that New uses.
type exampleT struct {
	testing.TB
	cleanups []func()
}

func newT() *exampleT { return new(exampleT) }

func (t *exampleT) Helper()          {}
func (t *exampleT) Cleanup(f func()) { t.cleanups = append(t.cleanups, f) }
func (t *exampleT) end() {
	for i := range t.cleanups {
		t.cleanups[len(t.cleanups)-1-i]()
	}
}
