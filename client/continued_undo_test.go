package client_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/testkit/fakenode"
)

// loseGrants makes node apply acquires but lose their responses, and reject all other requests with rejection.
func loseGrants(node *fakenode.Node, rejection error) {
	node.Intercept(func(_ context.Context, req any, apply func() error) error {
		if _, ok := acquireIn(req); !ok {
			return rejection
		}
		_ = apply()
		return fakenode.ErrLost
	})
}

// tryInVain requires that a TryLock fails and leaves its grant behind.
func tryInVain(t *testing.T, node *fakenode.Node, c *client.Client, name string, opts client.LockOptions) {
	t.Helper()
	_, err := c.TryLock(withTimeout(t, time.Second), name, opts)
	if holder := node.Holder(name); !errors.Is(err, sema.ErrOutcomeUnknown) || holder.Token == 0 {
		t.Fatalf("TryLock = %v with holder %+v, want an unknown outcome and a grant", err, holder)
	}
}

// endOutage lets node serve requests, and leaves the client time for its next retry.
func endOutage(node *fakenode.Node) {
	node.Intercept(nil)
	time.Sleep(2 * time.Minute)
}

func TestFailedUndoContinues(t *testing.T) {
	for _, tt := range []struct {
		name            string
		atLeast, outage time.Duration
		rejection       error
		undone          bool
	}{
		{"without a leader", time.Hour, time.Minute, &sema.NotLeaderError{}, true},
		{"after a final error", time.Hour, 50 * time.Minute, sema.ErrLimit, true},
		{"not after AtLeast", time.Minute, time.Minute + time.Second, &sema.NotLeaderError{}, false},
		{"not without AtLeast", 0, 0, &sema.NotLeaderError{}, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			withLocalClient(t, func(t *testing.T, node *fakenode.Node, c *client.Client) {
				loseGrants(node, tt.rejection)
				tryInVain(t, node, c, "a", client.LockOptions{AtLeast: tt.atLeast})
				tryInVain(t, node, c, "b", client.LockOptions{}) // acknowledges the first attempt
				time.Sleep(tt.outage)
				endOutage(node)
				if undone := node.Holder("a").Token == 0; undone != tt.undone {
					t.Errorf("undone = %v, want %v", undone, tt.undone)
				}
			})
		})
	}
}

func TestContinuedUndosAreLimited(t *testing.T) {
	const limit = 64
	withLocalClient(t, func(t *testing.T, node *fakenode.Node, c *client.Client) {
		for _, round := range []string{"first", "second"} { // the second needs the slots of the first
			loseGrants(node, sema.ErrLimit)
			for i := range limit + 1 {
				tryInVain(t, node, c, fmt.Sprint(round, i), forAnHour)
			}
			endOutage(node)
			for i := range limit + 1 {
				undone := node.Holder(fmt.Sprint(round, i)).Token == 0
				if want := i < limit; undone != want {
					t.Errorf("%s round, acquire %d: undone = %v, want %v", round, i, undone, want)
				}
			}
		}
	})
}

// Package synctest also fails this test if a goroutine remains.
func TestCloseStopsContinuedUndos(t *testing.T) {
	withLocalClient(t, func(t *testing.T, node *fakenode.Node, c *client.Client) {
		loseGrants(node, sema.ErrLimit)
		tryInVain(t, node, c, "a", forAnHour)
		time.Sleep(10 * time.Minute)
		began := time.Now()
		if err := c.Close(); err != nil || time.Since(began) != 0 {
			t.Errorf("Close = %v after %v of virtual time", err, time.Since(began))
		}
	})
}
