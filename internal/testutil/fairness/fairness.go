// Package fairness makes many clients contend for one lock and checks that they are served in FIFO
// order. It works with in-process nodes and with separate processes.
package fairness

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
)

// Turn is one grant of the lock to a waiter, with its token and the waiter's initial queue position, if
// known.
type Turn struct {
	Waiter int
	Token  uint64
	Place  sema.Place
}

// TakeTurns makes the waiters lock and unlock in a loop until the given number of turns is reached, and
// returns the turns in token order. If during is not nil, each holder calls it with the number of turns
// so far.
func TakeTurns(t testing.TB, c *client.Client, name string, waiters, turns int, during func(taken int)) []Turn {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 8*time.Minute) // each turn syncs the disk, which other tests can saturate
	defer cancel()
	first, err := c.Lock(ctx, name, client.LockOptions{})
	if err != nil {
		t.Fatal(err)
	}
	var mu sync.Mutex
	taken := []Turn{{Waiter: -1, Token: first.Token()}}
	var wg sync.WaitGroup
	for w := range waiters {
		wg.Go(func() {
			for {
				var place sema.Place
				lock, err := c.Lock(ctx, name, client.LockOptions{Notify: func(p sema.Place) {
					if place.Position == 0 {
						place = p
					}
				}})
				if err != nil {
					t.Errorf("waiter %d: %v", w, err)
					return
				}
				mu.Lock()
				done := len(taken) > turns
				if !done {
					taken = append(taken, Turn{w, lock.Token(), place})
				}
				n := len(taken)
				mu.Unlock()
				if during != nil && !done {
					during(n)
				}
				if err := lock.Unlock(ctx); err != nil {
					t.Errorf("waiter %d unlocks: %v", w, err)
				}
				if done {
					return
				}
			}
		})
	}
	waitForQueue(ctx, t, c, name, waiters)
	if err := first.Unlock(ctx); err != nil {
		t.Fatal(err)
	}
	wg.Wait()
	slices.SortFunc(taken, func(a, b Turn) int { return cmp.Compare(a.Token, b.Token) })
	return taken
}

// CheckOrder checks that a waiter at queue position n received the nth grant after that of the holder
// at the time.
func CheckOrder(t testing.TB, turns []Turn) {
	t.Helper()
	rank := map[uint64]int{}
	for i, turn := range turns {
		rank[turn.Token] = i
	}
	checked := 0
	for i, turn := range turns {
		before, known := rank[turn.Place.Holder.Token]
		if turn.Place.Position == 0 || !known {
			continue
		}
		checked++
		if want := before + turn.Place.Position; i != want {
			t.Errorf("waiter %d, number %d behind token %d, was granted token %d: grant %d, want %d",
				turn.Waiter, turn.Place.Position, turn.Place.Holder.Token, turn.Token, i, want)
		}
	}
	if checked < len(turns)*9/10 {
		t.Errorf("only %d of %d turns have a known queue position", checked, len(turns))
	}
}

// CheckFair checks that the waiters' numbers of turns differ by at most two. That requires waiters to
// rejoin the queue quickly, so it does not hold across a leader change.
func CheckFair(t testing.TB, turns []Turn) {
	t.Helper()
	counts := map[int]int{}
	for _, turn := range turns[1:] {
		counts[turn.Waiter]++
	}
	least, most := len(turns), 0
	for _, n := range counts {
		least, most = min(least, n), max(most, n)
	}
	if most-least > 2 {
		t.Errorf("turns per waiter from %d to %d", least, most)
	}
}

func waitForQueue(ctx context.Context, t testing.TB, c *client.Client, name string, waiters int) {
	t.Helper()
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for {
		info, err := c.Get(ctx, name)
		if err == nil && info.Waiting == waiters {
			return
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			t.Fatalf("%d of %d waiters are queued: %v", info.Waiting, waiters, err)
		}
	}
}
