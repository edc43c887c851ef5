package examples_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/fence"
	"github.com/semanode/sema/testcluster"
)

// This is a minimal fault-injection test. See docs/guides/simulation.md for more.
func TestDeposits(t *testing.T) {
	var db bank // a fake database, which all replicas share
	opts := testcluster.SimulateOptions{TTL: 5 * time.Second, Check: db.check, ClientsOnly: true}
	opts.Nodes = 1
	testcluster.Simulate(t, opts, func(ctx context.Context, r *testcluster.Replica) {
		for ctx.Err() == nil {
			_ = deposit(ctx, r.Client, fakeStore{&db, r}) // may fail during a fault
			time.Sleep(time.Second)
		}
	})
}

func deposit(ctx context.Context, locks *client.Client, store Store) error {
	lock, err := locks.Lock(ctx, "account", client.LockOptions{TTL: 5 * time.Second})
	if err != nil {
		return err
	}
	defer lock.Unlock(ctx)
	balance, err := store.Read(lock.Context(), lock.Token())
	if err != nil {
		return err
	}
	return store.Write(lock.Context(), lock.Token(), balance+1)
}

// Store is the program's database.
type Store interface {
	Read(ctx context.Context, token uint64) (balance int, err error)
	Write(ctx context.Context, token uint64, balance int) error
}

type bank struct {
	tokens            fence.Memory
	balance, deposits int
}

func (b *bank) check() error {
	if b.balance != b.deposits {
		return fmt.Errorf("the balance is %d after %d deposits", b.balance, b.deposits)
	}
	return nil
}

type fakeStore struct {
	db      *bank
	replica *testcluster.Replica
}

func (s fakeStore) Read(ctx context.Context, token uint64) (balance int, err error) {
	err = s.transact(ctx, "read", token, func() { balance = s.db.balance })
	return balance, err
}

func (s fakeStore) Write(ctx context.Context, token uint64, balance int) error {
	return s.transact(ctx, "write", token, func() {
		s.db.balance = balance
		s.db.deposits++
	})
}

func (s fakeStore) transact(ctx context.Context, what string, token uint64, statement func()) error {
	if err := ctx.Err(); err != nil { // a driver checks its context before it sends a request
		return err
	}
	return s.replica.Do(what, func() error {
		if err := s.db.tokens.Advance(ctx, "account", token); err != nil {
			return err
		}
		statement()
		return nil
	})
}
