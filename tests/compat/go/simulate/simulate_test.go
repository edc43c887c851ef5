// A correct program and its test with testcluster.Simulate. Change it only for an intended break in tests/compat/breaks.txt.
package program_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/fence"
	"github.com/semanode/sema/testcluster"
)

const (
	ttl      = 5 * time.Second
	workTime = 200 * time.Millisecond

	// With this seed, Simulate needs about 64 s to inject its five faults before both kinds of effect, and no fault of
	// the cluster makes that time vary. The duration is too short for another round of pauses.
	seed     = 4
	duration = 70 * time.Second
)

var errNotFound = errors.New("not found")

// ledger is the shared resource. It accepts entries unless it has a closing record, which this test never writes.
type ledger struct {
	tokens  fence.Memory
	entries []uint64
}

func (l *ledger) findClosingRecord() error { return errNotFound }

func (l *ledger) append(ctx context.Context, lock *client.Lock) error {
	if err := l.tokens.Advance(ctx, lock.Name(), lock.Token()); err != nil {
		return err
	}
	l.entries = append(l.entries, lock.Token())
	return nil
}

func (l *ledger) check() error {
	if !slices.IsSorted(l.entries) {
		return fmt.Errorf("the entries are out of order: %v", l.entries)
	}
	return nil
}

func addEntry(ctx context.Context, r *testcluster.Replica, l *ledger) error {
	lock, err := r.Client.Lock(ctx, "ledger", client.LockOptions{TTL: ttl})
	if err != nil {
		return err
	}
	defer lock.Unlock(ctx)
	if err := r.Do("find closing record", l.findClosingRecord); !errors.Is(err, errNotFound) {
		return err
	}
	<-time.After(workTime)
	return r.Do("append", func() error { return l.append(ctx, lock) })
}

func TestCorrectProgramPasses(t *testing.T) {
	var l ledger
	opts := testcluster.SimulateOptions{
		Options:     testcluster.Options{Nodes: 1, Seed: seed},
		ClientsOnly: true,
		TTL:         ttl,
		Duration:    duration,
		Check:       l.check,

		AllowFailure: true, // the closing record is never found
	}
	testcluster.Simulate(t, opts, func(ctx context.Context, r *testcluster.Replica) {
		for ctx.Err() == nil {
			if err := addEntry(ctx, r, &l); err != nil {
				return // Simulate starts the program again
			}
		}
	})
}
