package client_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
)

func readOf(prefix string) func(req any) bool {
	return func(req any) bool {
		get, ok := req.(sema.GetRequest)
		return ok && strings.HasPrefix(get.Name, prefix)
	}
}

func acquireOf(prefix string) func(req any) bool {
	return func(req any) bool {
		acquire, ok := req.(fakenode.Wait)
		return ok && strings.HasPrefix(acquire.Name, prefix)
	}
}

func TestSpreadRejectsInvalidArgumentsBeforeJoining(t *testing.T) {
	one := []string{"a"}
	for description, c := range map[string]struct {
		name   string
		shards []string
		opts   client.LockOptions
	}{
		"no name":          {name: "", shards: one},
		"long name":        {name: strings.Repeat("n", 490), shards: one},
		"no shards":        {name: "feeds"},
		"too many shards":  {name: "feeds", shards: numbered(1001)},
		"empty shard":      {name: "feeds", shards: []string{"a", ""}},
		"trailing newline": {name: "feeds", shards: []string{"a", "b\n"}},
		"invalid UTF-8":    {name: "feeds", shards: []string{"a", "\xff"}},
		"long shard":       {name: "feeds", shards: []string{strings.Repeat("s", 500)}},
		"long owner":       {name: "feeds", shards: one, opts: client.LockOptions{Owner: strings.Repeat("o", 257)}},
		"Wait":             {name: "feeds", shards: one, opts: client.LockOptions{Wait: time.Second}},
		"Permits":          {name: "feeds", shards: one, opts: client.LockOptions{Permits: 2}},
		"Shared":           {name: "feeds", shards: one, opts: client.LockOptions{Shared: true}},
		"Also":             {name: "feeds", shards: one, opts: client.LockOptions{Also: []sema.Part{{Name: "b"}}}},
	} {
		withLocalClient(t, func(t *testing.T, node *fakenode.Node, cl *client.Client) {
			node.Intercept(func(_ context.Context, req any, apply func() error) error {
				t.Errorf("%s: the client sent %+v", description, req)
				return apply()
			})
			if err := cl.Spread(withTimeout(t, time.Minute), c.name, c.shards, c.opts, untilCanceled); !errors.Is(err, sema.ErrInvalid) {
				t.Errorf("%s: got %v, want ErrInvalid", description, err)
			}
		})
	}
}

func TestSpreadAcceptsDuplicatesSlashesAndLongOwner(t *testing.T) {
	withFleet(t, func(f *fleet) {
		opts := client.LockOptions{Owner: strings.Repeat("é", 128)}
		f.add([]string{"eu/1", "eu/2", "eu/1"}, opts, untilCanceled)
		f.add([]string{"eu/2", "eu/1"}, opts, untilCanceled)
		f.pass(settleTime)
		f.requireShares(1, 1)
		if holder := f.node.Holder("feeds/shards/eu/1"); holder.Owner != opts.Owner {
			f.Errorf("the shard's lock is %+v", holder)
		}
	})
}

func TestSpreadKeepsSharesEven(t *testing.T) {
	withFleet(t, func(f *fleet) {
		shards := numbered(14)
		f.addIdle(1, shards)
		time.Sleep(500 * time.Millisecond)
		f.addIdle(2, shards)
		if starts := f.pass(settleTime); starts != len(shards) {
			f.Errorf("a cold start caused %d calls, want one for each shard", starts)
		}
		f.requireShares(4, 5, 5)

		f.addIdle(1, shards)
		f.pass(settleTime)
		f.requireShares(3, 3, 4, 4)
		if starts := f.pass(5 * time.Minute); starts != 0 {
			f.Errorf("%d shards moved without a cause", starts)
		}

		f.workers[0].stop()
		f.pass(2 * time.Second)
		f.requireShares(0, 4, 5, 5)
		if err := f.workers[0].err; !errors.Is(err, context.Canceled) {
			f.Errorf("Spread returned %v", err)
		}
		for _, w := range f.workers {
			w.stop()
			<-w.ended
		}
		f.requireNoLocks()
		f.requireWarnings("WARN", 0)
	})
}

func TestSpreadReplacesCrashedWorkerAfterOneTTL(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.addIdle(3, numbered(12))
		f.pass(settleTime)
		crashed := f.workers[0]
		f.reject(sema.ErrNoLeader, func(req any) bool { _, ok := req.(wire.ReleaseRequest); return ok })
		_ = crashed.client.Close()
		f.pass(2 * time.Second)
		f.node.Intercept(nil)
		f.requireShares(0, 4, 4)
		if !crashed.hasEnded() || !errors.Is(crashed.err, sema.ErrClosed) {
			f.Fatal("closing the client did not end Spread with ErrClosed")
		}
		f.pass(sema.DefaultTimeout)
		f.requireShares(0, 6, 6)
	})
}

func TestSpreadServesShardsThatOnlyNewWorkerKnows(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.addIdle(3, numbered(12))
		f.pass(settleTime)
		f.addIdle(1, numbered(18))
		f.pass(settleTime)
		f.requireShares(4, 4, 4, 6)
	})
}

func TestSpreadWarnsOfHolderWithAnotherList(t *testing.T) {
	const warning = "still waiting for shards"
	for description, c := range map[string]struct {
		opts  client.LockOptions
		limit time.Duration
	}{
		"TTL":       {client.LockOptions{TTL: 10 * time.Second}, 30 * time.Second},
		"short TTL": {client.LockOptions{TTL: 300 * time.Millisecond}, 3 * time.Second},
		"AtLeast":   {client.LockOptions{TTL: 10 * time.Second, AtLeast: 5 * time.Second}, 35 * time.Second},
	} {
		t.Run(description, func(t *testing.T) {
			withFleet(t, func(f *fleet) {
				f.add(numbered(3), client.LockOptions{Owner: "old"}, untilCanceled)
				f.pass(settleTime)
				f.add(numbered(4), c.opts, untilCanceled)
				f.pass(c.limit) // its wait begins one round after the join
				f.requireWarnings(warning, 0)
				f.pass(2 * time.Second)
				f.requireWarnings("count=3 name=feeds/shards/0 holder=old", 1)
				f.pass(c.limit)
				f.requireWarnings(warning, 2)
			})
		})
	}
}

func TestSpreadDoesNotBlameMissingHolder(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.node.Intercept(func(ctx context.Context, req any, apply func() error) error {
			if acquireOf("feeds/shards/")(req) {
				<-ctx.Done()
				return ctx.Err()
			}
			return apply()
		})
		f.addIdle(1, numbered(2))
		f.pass(10 * sema.DefaultTimeout)
		f.requireWarnings("still waiting for shards", 0)
	})
}

func TestSpreadKeepsShardUntilSuccessorWaits(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.addIdle(1, numbered(4))
		f.pass(settleTime)
		f.reject(&sema.LimitError{Of: "locks", Most: 6}, acquireOf("feeds/shards/"))
		f.addIdle(1, numbered(4))
		f.pass(time.Minute)
		f.requireShares(4, 0)
		if !strings.Contains(f.log.String(), "at most 6 locks") {
			f.Errorf("the quota was not logged:\n%s", &f.log)
		}

		f.node.Intercept(nil)
		f.pass(settleTime)
		f.requireShares(2, 2)
	})
}

func TestSpreadKeepsShareWhileReadsAreRateLimited(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.addIdle(2, numbered(12))
		f.pass(settleTime)
		f.reject(&sema.LimitError{Of: "requests per second", Most: 1, RetryAfter: time.Minute}, readOf("feeds/"))
		f.addIdle(1, numbered(12))
		if starts := f.pass(3 * sema.DefaultTimeout); starts != 0 {
			f.Errorf("%d shards moved", starts)
		}
		f.requireShares(6, 6, 0)
		f.requireWarnings("read failed", 3*3)

		f.node.Intercept(nil)
		f.pass(sema.DefaultTimeout)
		f.requireShares(4, 4, 4)
	})
}

func TestSpreadTreatsStaleReadsOnlyAsHints(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.addIdle(3, numbered(12))
		f.pass(settleTime)
		f.reject(nil, func(req any) bool { // the node responds as if it had an empty state
			get, ok := req.(sema.GetRequest)
			return ok && get.Stale
		})
		f.pass(settleTime)
		for _, shard := range numbered(12) {
			if waiters := f.node.Line("feeds/shards/" + shard); len(waiters) > 0 {
				f.Errorf("%v waits for shard %s of another worker", waiters, shard)
			}
		}
	})
}

func TestSpreadEndsAtMissingPermission(t *testing.T) {
	for description, matches := range map[string]func(any) bool{
		"join":          acquireOf("feeds/workers/"),
		"read group":    readOf("feeds/groups/"),
		"acquire shard": acquireOf("feeds/shards/3"),
	} {
		withFleet(t, func(f *fleet) {
			f.reject(&sema.DeniedError{}, matches)
			w := f.add(numbered(4), client.LockOptions{}, untilCanceled)
			f.pass(settleTime)
			if !w.hasEnded() || !errors.Is(w.err, sema.ErrDenied) {
				f.Fatalf("%s: Spread has not returned ErrDenied", description)
			}
			f.requireNoLocks()
		})
	}
}

func TestSpreadContinuesAfterRejectedCredentials(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.reject(sema.ErrUnauthenticated, acquireOf("feeds/shards/"))
		f.addIdle(1, numbered(4))
		f.pass(time.Minute)
		f.requireShares(0)
		f.node.Intercept(nil)
		f.pass(settleTime)
		f.requireShares(4)
	})
}

func TestIdleSpreadReadsLinearizablyOncePerTTL(t *testing.T) {
	withFleet(t, func(f *fleet) {
		const workers, periods = 3, 4
		f.addIdle(workers, numbered(12))
		f.pass(settleTime)
		var reads, acquires atomic.Int64
		f.node.Intercept(func(_ context.Context, req any, apply func() error) error {
			if get, ok := req.(sema.GetRequest); ok && !get.Stale {
				reads.Add(1)
			}
			if acquireOf("")(req) {
				acquires.Add(1)
			}
			return apply()
		})
		f.pass(periods * sema.DefaultTimeout)
		if reads.Load() != workers*periods || acquires.Load() != 0 {
			f.Errorf("got %d linearizable reads and %d acquires, want %d and 0", reads.Load(), acquires.Load(), workers*periods)
		}
	})
}

func TestSpreadRepeatsFailedWorkEverySecond(t *testing.T) {
	for description, c := range map[string]struct {
		opts               client.LockOptions
		end                func() error
		calls, warningRate int
	}{
		"error":   {end: func() error { return errors.New("the feed is down") }, calls: 20, warningRate: 1},
		"timeout": {end: func() error { return context.Canceled }, calls: 20, warningRate: 1},
		"return":  {end: func() error { return nil }, calls: 20},
		"Goexit":  {end: func() error { runtime.Goexit(); return nil }, calls: 20},
		"AtLeast": {end: func() error { return nil }, opts: client.LockOptions{AtLeast: 10 * time.Second}, calls: 2},
	} {
		t.Run(description, func(t *testing.T) {
			withFleet(t, func(f *fleet) {
				f.add(numbered(2), c.opts, func(ctx context.Context, shard string, lock *client.Lock) error {
					if shard == "0" {
						time.Sleep(time.Millisecond)
						return c.end()
					}
					return untilCanceled(ctx, shard, lock)
				})
				if calls := f.pass(20500*time.Millisecond) - 1; calls != c.calls {
					f.Errorf("the work was called %d times, want %d", calls, c.calls)
				}
				f.requireShares(1)
				f.requireWarnings("the work has failed", c.warningRate*c.calls)
			})
		})
	}
}

func TestSpreadLogsFailedCleanupButNotCancellation(t *testing.T) {
	errSave := errors.New("cannot save the checkpoint")
	for description, c := range map[string]struct {
		result   func(ctx context.Context) error
		warnings int
	}{
		"the context's error": {result: context.Context.Err},
		"the cause":           {result: context.Cause},
		"a wrapped cause": {result: func(ctx context.Context) error {
			return fmt.Errorf("%w: %w", sema.ErrOutcomeUnknown, context.Cause(ctx))
		}},
		"joined cancellations":  {result: func(ctx context.Context) error { return errors.Join(ctx.Err(), context.Cause(ctx), nil) }},
		"a failure":             {result: func(context.Context) error { return errSave }, warnings: 1},
		"a joined failure":      {result: func(ctx context.Context) error { return errors.Join(ctx.Err(), errSave) }, warnings: 1},
		"a wrapped joined one":  {result: func(ctx context.Context) error { return fmt.Errorf("eu: %w", errors.Join(errSave, ctx.Err())) }, warnings: 1},
		"a nested joined error": {result: func(ctx context.Context) error { return errors.Join(ctx.Err(), errors.Join(ctx.Err(), errSave)) }, warnings: 1},
	} {
		for end, stop := range map[string]func(*fleet, *testWorker){
			"stop": func(_ *fleet, w *testWorker) { w.stop() },
			"loss": func(f *fleet, _ *testWorker) { f.node.Lose("feeds/shards/0") },
		} {
			t.Run(description+" after a "+end, func(t *testing.T) {
				withFleet(t, func(f *fleet) {
					w := f.add(numbered(1), client.LockOptions{}, func(ctx context.Context, _ string, _ *client.Lock) error {
						<-ctx.Done()
						return c.result(ctx)
					})
					f.pass(settleTime)
					stop(f, w)
					f.pass(sema.DefaultTimeout)
					f.requireWarnings("the work has failed", c.warnings)
				})
			})
		}
	}
}

func TestSpreadNeverHasTwoCallsForOneShard(t *testing.T) {
	const name = "feeds/shards/0"
	for description, c := range map[string]struct {
		opts client.LockOptions
		end  func(*fleet)
	}{
		"lost":    {end: func(f *fleet) { f.node.Lose(name) }},
		"revoked": {end: func(f *fleet) { f.node.RevokeHolder(name, 0) }},
		"AtMost":  {opts: client.LockOptions{AtMost: settleTime - time.Second}, end: func(*fleet) {}},
		"lost with the membership": {end: func(f *fleet) {
			f.node.Lose(name)
			f.node.Lose(client.GroupName("feeds", numbered(1)))
		}},
	} {
		t.Run(description, func(t *testing.T) {
			withFleet(t, func(f *fleet) {
				hang, unblock := context.WithCancel(f.Context())
				defer unblock()
				f.add(numbered(1), c.opts, func(ctx context.Context, shard string, lock *client.Lock) error {
					<-hang.Done()
					return untilCanceled(ctx, shard, lock)
				})
				f.pass(settleTime)
				c.end(f)
				if starts := f.pass(3*sema.DefaultTimeout + settleTime); starts != 0 {
					f.Errorf("%d further calls have started", starts)
				}
				f.requireWarnings("the work has not stopped", 3)

				unblock()
				if starts := f.pass(2 * time.Second); starts != 1 {
					f.Errorf("%d calls have started after the return, want 1", starts)
				}
			})
		})
	}
}

func TestSpreadLeavesGroupAtOnceButHoldsShardUntilWorkReturns(t *testing.T) {
	withFleet(t, func(f *fleet) {
		slow := f.add(numbered(2), client.LockOptions{}, func(ctx context.Context, shard string, _ *client.Lock) error {
			<-ctx.Done()
			if shard == "0" {
				time.Sleep(75 * time.Second)
			}
			return nil
		})
		f.pass(settleTime)
		slow.stop()
		f.addIdle(1, numbered(2))
		f.pass(70 * time.Second)
		f.requireShares(1, 1)
		f.requireWarnings("the work has not stopped", 2)
		if slow.hasEnded() {
			f.Error("Spread returned before its work")
		}
		f.pass(5 * time.Second)
		f.requireShares(0, 2)
	})
}

func TestSpreadAppliesOptionsToShardsAndResumesAfterOutage(t *testing.T) {
	withFleet(t, func(f *fleet) {
		var losses atomic.Int64
		opts := client.LockOptions{WindDown: 10 * time.Second, OnLost: func(error) { losses.Add(1) }}
		for range 2 {
			f.add(numbered(4), opts, func(ctx context.Context, _ string, lock *client.Lock) error {
				<-ctx.Done()
				if left := time.Until(lock.Deadline()); errors.Is(context.Cause(ctx), sema.ErrLost) && left < opts.WindDown {
					f.Errorf("the work has %v to stop, want %v", left, opts.WindDown)
				}
				return context.Cause(ctx)
			})
		}
		f.pass(settleTime)
		f.reject(sema.ErrNoLeader, func(any) bool { return true })
		f.pass(10 * time.Minute)
		f.requireShares(0, 0)
		if losses.Load() != 4 {
			f.Errorf("OnLost was called %d times, want once for each shard", losses.Load())
		}
		f.requireWarnings("the work has failed", 0)

		f.node.Intercept(nil)
		f.pass(sema.DefaultTimeout)
		f.requireShares(2, 2)
	})
}

func TestSpreadKeepsWorkersBeyondLimitAsSpares(t *testing.T) {
	testutil.Slow(t)
	withFleet(t, func(f *fleet) {
		f.addIdle(100, numbered(100))
		f.pass(settleTime)
		f.addIdle(1, numbered(100))
		if starts := f.pass(settleTime); starts != 0 {
			f.Errorf("the spare moved %d shards", starts)
		}
		f.workers[0].stop()
		f.pass(settleTime)
		f.requireShares(append(slices.Repeat([]int{1}, 100), 0)...)
	})
}

// The remaining tests need a process of their own, because one ends it and the other replaces its default logger.
const spreadChildEnv = "SPREAD_TEST_CHILD"

func runInChild(t *testing.T) (output string, err error) {
	testutil.Slow(t)
	child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
	child.Env = append(os.Environ(), spreadChildEnv+"=1")
	text, err := child.CombinedOutput()
	return string(text), err
}

func TestSpreadDoesNotHidePanic(t *testing.T) {
	if os.Getenv(spreadChildEnv) == "" {
		if output, err := runInChild(t); err == nil || !strings.Contains(output, "panic: the feed is corrupt") {
			t.Errorf("the process ended with %v:\n%s", err, output)
		}
		return
	}
	withLocalClient(t, func(t *testing.T, _ *fakenode.Node, c *client.Client) {
		work := func(context.Context, string, *client.Lock) error { panic("the feed is corrupt") }
		_ = c.Spread(withTimeout(t, settleTime), "feeds", numbered(1), client.LockOptions{}, work)
	})
}

func TestSpreadWithoutLoggerWarnsThroughSlog(t *testing.T) {
	if os.Getenv(spreadChildEnv) == "" {
		output, err := runInChild(t)
		for _, want := range []string{"at most 1 locks", `msg="lock lost"`, `error="the feed is down"`} {
			if err != nil || !strings.Contains(output, want) {
				t.Errorf("the process ended with %v, and did not log %s:\n%s", err, want, output)
			}
		}
		return
	}
	slog.SetDefault(slog.New(slog.NewTextHandler(os.Stdout, nil)))
	withLocalClient(t, func(t *testing.T, node *fakenode.Node, c *client.Client) {
		node.Intercept(func(context.Context, any, func() error) error { return &sema.LimitError{Of: "locks", Most: 1} })
		time.AfterFunc(time.Second, func() { node.Intercept(nil) })
		work := func(ctx context.Context, _ string, lock *client.Lock) error {
			node.End(lock.Name())
			<-ctx.Done()
			return errors.New("the feed is down")
		}
		_ = c.Spread(withTimeout(t, time.Minute), "feeds", numbered(1), client.LockOptions{}, work)
	})
}
