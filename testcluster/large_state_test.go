package testcluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/lib/text/shellquote"
	"github.com/semanode/sema/internal/testutil"
)

// The client rejects messages above 1 MiB, as released clients do. It calls a follower, so
// consistent reads are also forwarded.
func TestLargestStateCanBeRead(t *testing.T) {
	testutil.Long(t) // TestChaos's extreme workload also reads a state that exceeds one message
	t.Parallel()
	const heavyLocks, holders, waiters = 60, sema.MaxPermits, sema.MaxPageSize
	name := func(i int) string { return fmt.Sprintf("%0*d", sema.MaxNameBytes, i) }
	pool := name(heavyLocks)
	owner := strings.Repeat("o", sema.MaxOwnerBytes)
	Run(t, Options{}, func(t *testing.T, c *Cluster) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		var waiting sync.WaitGroup
		defer waiting.Wait()
		defer cancel()
		writer := c.ClientOf(c.Leader().ID())
		acquire := func(n int, name func(int) string, weight int) {
			const workers = 500
			var wg sync.WaitGroup
			for w := range workers {
				wg.Go(func() {
					for i := w; i < n; i += workers {
						info, err := writer.WithTerms(sema.Terms{Permits: sema.MaxPermits, Weight: weight}).Acquire(ctx, name(i), owner, time.Hour)
						if err != nil || info.Status != sema.Acquired {
							t.Errorf("acquire: %v, %v", info.Status, err)
							return
						}
					}
				})
			}
			wg.Wait()
		}
		// watch returns a function that consumes a new watch until it shows the given number of names.
		watch := func() func(names int) {
			changes := make(chan sema.Change)
			waiting.Go(func() {
				defer close(changes)
				for change, err := range c.ClientOf(c.Follower().ID()).Watch(ctx, "") {
					if ctx.Err() == nil && (err != nil || change.Restart) {
						t.Errorf("the watch failed or restarted: %v", err)
					}
					select {
					case changes <- change:
					case <-ctx.Done():
					}
				}
			})
			var view client.View
			return func(names int) {
				for change := range changes {
					if view.Apply(change) && len(slices.Collect(view.All())) == names {
						return
					}
				}
				t.Fatalf("the watch never showed %d names", names)
			}
		}

		awaitUpdates := watch()
		awaitUpdates(0)
		acquire(heavyLocks, name, sema.MaxPermits)
		awaitUpdates(heavyLocks)

		acquire(holders, func(int) string { return pool }, 1)
		for range waiters {
			waiting.Go(func() { _, _ = writer.Fork().(sema.Waiter).AcquireWait(ctx, pool, owner, time.Hour, nil) })
		}
		c.Eventually("all waiters are queued", func() error {
			if info, err := writer.Get(ctx, pool); err != nil || info.Waiting != waiters {
				return fmt.Errorf("%d are queued: %v", info.Waiting, err)
			}
			return nil
		})
		watch()(heavyLocks + 1)

		var names []string
		for req := (sema.ListRequest{Limit: sema.MaxPageSize, Line: waiters, Holders: sema.MaxPageSize}); ; {
			page, err := c.ClientOf(c.Follower().ID()).List(ctx, req)
			if err != nil {
				t.Fatal(err)
			}
			for _, info := range page.Infos {
				names = append(names, info.Name)
			}
			if req.After = page.Next; page.Next == "" {
				break
			}
		}
		if len(names) != heavyLocks+1 || len(slices.Compact(names)) != heavyLocks+1 {
			t.Errorf("listed %d of %d names", len(names), heavyLocks+1)
		}

		seen := 0
		for req := (sema.GetRequest{Name: pool, Line: waiters, Holders: sema.MaxPageSize}); ; {
			got, err := c.ClientOf(c.Follower().ID()).Line(ctx, req)
			if err != nil || len(got.Line) != waiters {
				t.Fatalf("got %d of %d waiters: %v", len(got.Line), waiters, err)
			}
			seen += len(got.Holders)
			if len(got.Holders) < req.Holders && !got.Truncated {
				break
			}
			req.HoldersAfter = got.Holders[len(got.Holders)-1].Token
		}
		if seen != holders {
			t.Errorf("got %d of %d holders", seen, holders)
		}

		admin := c.ClientOf(c.Follower().ID())
		status, err := admin.Status(ctx)
		if err != nil || len(status.Nodes) != len(c.IDs()) {
			t.Fatalf("status describes %d of %d nodes: %v", len(status.Nodes), len(c.IDs()), err)
		}
		for _, node := range status.Nodes {
			if want := uint64(holders * len(owner)); node.Err != "" || node.Room.State < want {
				t.Errorf("status of %s reports a state of %d bytes and error %q, want at least %d bytes", node.ID, node.Room.State, node.Err, want)
			}
		}

		// Slow commits make the release take several pages, which end in the middle of the pool's holders.
		for _, id := range c.IDs() {
			c.machine(id).disk.SetLatency(0, 20*time.Millisecond)
		}
		for _, step := range []struct {
			prefix string
			holds  uint64
		}{{pool, holders}, {"", heavyLocks + 1}} { // the first release grants the pool to a waiter
			holds, err := admin.CountHolds(ctx, step.prefix)
			if err != nil || holds.Count != step.holds {
				t.Fatalf("counted %d of %d locks: %v", holds.Count, step.holds, err)
			}
			pages := 1
			ended, err := admin.ForceReleaseAll(ctx, holds, func(client.Ended) bool { pages++; return true })
			notPaged := step.prefix == pool && pages == 1
			if err != nil || ended != (client.Ended{Holds: step.holds}) || notPaged {
				t.Fatalf("released %+v of %d locks in %d pages: %v", ended, step.holds, pages, err)
			}
		}
	})
}

// The error for a full cluster quotes the owner and the name prefix of the largest user. Each
// character of both needs an escape sequence here.
func TestFullErrorDescribesLargestUser(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	t.Parallel()
	const softHyphen, digits = "\u00ad", 4
	owner := strings.Repeat(softHyphen, sema.MaxOwnerBytes/len(softHyphen))
	prefix := strings.Repeat(softHyphen, (sema.MaxNameBytes-digits)/len(softHyphen))
	Run(t, Options{}, func(t *testing.T, c *Cluster) {
		for _, id := range c.IDs() {
			c.machine(id).memory.Store(500_000)
		}
		<-time.After(5 * time.Second) // the leader reads the new limit
		// Each client has a small share, so that the limit for a single client does not apply.
		follower := c.ClientOf(c.Follower().ID())
		acquire := func(i int) error {
			_, err := follower.Fork().Acquire(t.Context(), fmt.Sprintf("%s%0*d", prefix, digits, i), owner, time.Hour)
			return err
		}
		var full *sema.FullError
		next := 0
		c.Eventually("an acquire is rejected with the largest user", func() (err error) {
			for ; err == nil && next < 1000; next++ {
				err = acquire(next)
			}
			if !errors.As(err, &full) || full.By == "" {
				return fmt.Errorf("got %v", err)
			}
			return nil
		})
		if want := fmt.Sprintf("owner %q with name prefix %q", owner, prefix); full.By != want {
			t.Errorf("the largest user is %s, want %s", full.By, want)
		}
		if want := "--prefix " + shellquote.Quote(prefix); !strings.Contains(full.Advice, want) {
			t.Errorf("the advice is %q, want it to contain %q", full.Advice, want)
		}
	})
}
