package testcluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/lib/wakeup"
	"github.com/semanode/sema/internal/testutil"
)

type program = func(context.Context, *Replica)

func succeed() error { return nil }

// smallSimulation returns the options of a cheap run whose check never fails.
func smallSimulation() SimulateOptions {
	return SimulateOptions{Options: Options{Nodes: 1}, ClientsOnly: true, TTL: shopTTL, Check: succeed}
}

// underLock returns a program that does its work under a lock, and exits.
func underLock(ttl time.Duration, work program) program {
	return func(ctx context.Context, r *Replica) {
		if lock, err := r.Client.Lock(ctx, "job", client.LockOptions{TTL: ttl}); err == nil {
			defer lock.Unlock(ctx)
			work(lock.Context(), r)
		}
	}
}

func writeOnce(_ context.Context, r *Replica) { _ = r.Do("write", succeed) }

func wantFailure(t *testing.T, opts SimulateOptions, p program, texts ...string) string {
	t.Helper()
	report, ok := simulate(t, opts, p)
	for _, text := range texts {
		if ok || !strings.Contains(report, text) {
			t.Fatalf("want a failure with %q, got:\n%s", text, report)
		}
	}
	return report
}

func TestSimulateNamesCauseOfFailure(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	t.Parallel()
	var jobs atomic.Int32
	for name, c := range map[string]struct {
		program program
		want    []string
	}{
		"panic":  {func(context.Context, *Replica) { panic("boom") }, []string{"panicked: boom", "simulate_test.go"}},
		"Goexit": {func(context.Context, *Replica) { runtime.Goexit() }, []string{"t.Fatal"}},
		"panic in an effect": {func(ctx context.Context, r *Replica) {
			go r.Do("write", func() error { panic("boom") })
			<-ctx.Done()
		}, []string{`the effect "write"`, "panicked: boom"}},
		"ignored context": {func(ctx context.Context, r *Replica) {
			for {
				writeOnce(ctx, r)
				<-time.After(time.Second)
			}
		}, []string{"has not returned", "simulate_test.go"}},
		"leaked goroutine": {underLock(shopTTL, func(ctx context.Context, r *Replica) {
			go func() { select {} }()
			writeOnce(ctx, r)
		}), []string{"goroutines did not stop", "simulate_test.go"}},
		"nested effect": {func(_ context.Context, r *Replica) {
			_ = r.Do("outer", func() error { return r.Do("inner", succeed) })
		}, []string{"must not call Do"}},
		"stuck": {func(ctx context.Context, r *Replica) {
			if jobs.Add(1) > 20 {
				<-ctx.Done()
				return
			}
			writeOnce(ctx, r)
		}, []string{"the program is stuck"}},
		"loop without a sleep": {func(ctx context.Context, r *Replica) {
			for ctx.Err() == nil {
				writeOnce(ctx, r)
			}
		}, []string{"sleep in every loop"}},
		"deadlock": {func(ctx context.Context, r *Replica) {
			names := []string{"a", "b"}
			if r.ID == "c1" {
				names = []string{"b", "a"}
			}
			for _, name := range names {
				lock, err := r.Client.Lock(ctx, name, client.LockOptions{TTL: shopTTL})
				if err != nil {
					return
				}
				defer lock.Unlock(ctx)
				ctx = lock.Context()
				wakeup.Sleep(ctx, time.Second)
			}
			writeOnce(ctx, r)
		}, []string{"suspected deadlock", `holds "b" and waits for "a"`}},
		"no effects": {func(ctx context.Context, _ *Replica) { <-ctx.Done() }, []string{"inconclusive", "0 effects were accepted, want"}},
		"no locks":   {writeOnce, []string{"inconclusive", "compete for the same locks"}},
		"no contention": {func(ctx context.Context, r *Replica) {
			if lock, err := r.Client.Lock(ctx, r.ID, client.LockOptions{TTL: shopTTL}); err == nil {
				defer lock.Unlock(ctx)
				writeOnce(ctx, r)
			}
		}, []string{"inconclusive", "compete for the same locks"}},
		"longer TTL": {underLock(time.Minute, writeOnce), []string{"inconclusive", "TTL of 1m0s"}},
		"effect that checks its context": {underLock(shopTTL, func(ctx context.Context, r *Replica) {
			_ = r.Do("write", ctx.Err)
		}), []string{"inconclusive", "check contexts before"}},
	} {
		t.Run(name, func(t *testing.T) { wantFailure(t, smallSimulation(), c.program, c.want...) })
	}
}

func TestShortSimulationIsInconclusive(t *testing.T) {
	opts := smallSimulation()
	opts.Duration = 2 * shopTTL
	wantFailure(t, opts, underLock(shopTTL, func(ctx context.Context, r *Replica) {
		for range 2 * minSections {
			writeOnce(ctx, r)
		}
	}), "inconclusive", "of 5 faults")
}

func TestSimulateRejectsInvalidOptions(t *testing.T) {
	wantFailure(t, SimulateOptions{}, writeOnce, "Check is nil")
	wantFailure(t, SimulateOptions{Check: succeed, TTL: -1, Duration: -1, Clients: -1}, writeOnce, "TTL is", "Duration is", "Clients is")
	wantFailure(t, SimulateOptions{Check: succeed, ClientsOnly: true, Clients: 1}, writeOnce, "two replicas")
	t.Setenv(seedVariable, "x")
	wantFailure(t, smallSimulation(), writeOnce, `SEMA_SEED is "x"`)
}

func TestSimulateReport(t *testing.T) {
	t.Setenv(seedVariable, "42")
	for _, level := range []hclog.Level{hclog.NoLevel, hclog.Info} {
		effects := 0
		opts := smallSimulation()
		opts.LogLevel = level
		opts.Check = func() error {
			if effects++; effects == 60 {
				return errors.New("briefly wrong")
			}
			return nil
		}
		reject := func(_ context.Context, r *Replica) { _ = r.Do("write", func() error { return errors.New("stale") }) }
		report := wantFailure(t, opts, reject, "Check failed: briefly wrong", `attempts "write", which is rejected: stale`,
			"SEMA_SEED=42 go test -run '^TestSimulateReport$'")
		if effects != 60 {
			t.Errorf("%d effects ran, want none after the 60th", effects)
		}
		hasLogs := strings.Contains(report, "[INFO]")
		if hasLogs != (level == hclog.Info) || (!hasLogs && strings.Count(report, "\n") > 40) {
			t.Errorf("LogLevel %v: got:\n%s", level, report)
		}
	}
}

func TestRepeatCommandQuotesTestName(t *testing.T) {
	want := `SEMA_SEED=7 go test -run '^TestA$/^it'\''s_\(1\)$' -count 10 -failfast`
	if got := repeatCommand("TestA/it's_(1)", 7); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// A killed replica runs no effect and releases no lock. One that shuts down can still do both.
func TestSimulateKillsAndShutsDownReplicas(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	for _, opts := range []SimulateOptions{smallSimulation(), {TTL: shopTTL, Check: succeed}} {
		var killed, drained atomic.Int32
		opts.Duration = 2 * time.Minute
		Simulate(t, opts, func(ctx context.Context, r *Replica) {
			lock, err := r.Client.Lock(ctx, "job", client.LockOptions{TTL: shopTTL})
			if err != nil {
				return
			}
			writeErr := r.Do("write", succeed)
			unlockErr := lock.Unlock(context.WithoutCancel(ctx))
			switch {
			case writeErr != nil && unlockErr == nil:
				t.Errorf("%s released its lock after it was killed", r.ID)
			case writeErr != nil:
				killed.Add(1)
			case ctx.Err() != nil && unlockErr == nil:
				drained.Add(1)
			}
		})
		if killed.Load() == 0 || drained.Load() == 0 {
			t.Errorf("%d replicas were killed and %d finished their work at shutdown, want some of each", killed.Load(), drained.Load())
		}
	}
}

// This holder ignores the loss of its lock. It detects pauses and outages, so only a partition exposes it.
func TestSimulateCutsOffReplicas(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	var newest uint64
	var violation error
	opts := smallSimulation()
	opts.Duration = 20 * time.Minute
	opts.Check = func() error { return violation }
	wantFailure(t, opts, func(ctx context.Context, r *Replica) {
		lock, err := r.Client.Lock(ctx, "job", client.LockOptions{TTL: shopTTL})
		for err == nil && wakeup.Sleep(ctx, 100*time.Millisecond) {
			sent := time.Now()
			err = r.Do("write", func() error {
				newest = max(newest, lock.Token())
				switch {
				case time.Since(sent) > 0:
					return errors.New("paused")
				case lock.Token() == newest:
					return nil
				}
				probe, cancel := context.WithTimeout(ctx, shopTTL)
				defer cancel()
				if _, err := r.Client.Get(probe, "job"); err != nil {
					violation = fmt.Errorf("%s is working without the cluster", r.ID)
				}
				return errors.New("stale")
			})
		}
	}, "is working without the cluster")
}

func TestSimulateStartsRequestedReplicas(t *testing.T) {
	for _, c := range []struct {
		opts   SimulateOptions
		embeds map[string]bool
	}{
		{SimulateOptions{}, map[string]bool{"n1": true, "n2": true, "n3": true}},
		{SimulateOptions{Clients: 1}, map[string]bool{"n1": true, "n2": true, "n3": true, "c1": false}},
		{SimulateOptions{ClientsOnly: true}, map[string]bool{"c1": false, "c2": false, "c3": false}},
	} {
		var mu sync.Mutex
		embeds := map[string]bool{}
		c.opts.Check = succeed
		c.opts.Duration = time.Second
		simulate(t, c.opts, func(_ context.Context, r *Replica) {
			mu.Lock()
			defer mu.Unlock()
			embeds[r.ID] = r.Node != nil
		})
		if !maps.Equal(embeds, c.embeds) {
			t.Errorf("got the replicas %v, want %v", embeds, c.embeds)
		}
	}
}

func TestEffectKindIgnoresNumbersAndIDs(t *testing.T) {
	for what, want := range map[string]string{
		"write account/1, token 7": "write account token",
		"read-1":                   "read",
		"add(n2)":                  "add",
		"ship 3f2b8c1e-abcd-4e5f-beef-0a1b2c3d4e5f": "ship",
	} {
		if got := effectKind(what); got != want {
			t.Errorf("effectKind(%q) = %q, want %q", what, got, want)
		}
	}
}

func TestSimulateFailsOnStall(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	const childVariable = "SEMA_TEST_SIMULATE_STALL"
	var mu sync.Mutex
	programs := map[string]program{
		"a mutex": func(ctx context.Context, _ *Replica) {
			mu.Lock()
			defer mu.Unlock()
			<-ctx.Done()
		},
		"a loop": func(ctx context.Context, r *Replica) {
			for r.ID == "c1" && ctx.Err() == nil {
				runtime.Gosched()
			}
		},
	}
	if cause := os.Getenv(childVariable); cause != "" {
		Simulate(t, smallSimulation(), programs[cause])
		return
	}
	for cause := range programs {
		child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$", "-test.timeout=3m")
		child.Env = append(os.Environ(), childVariable+"="+cause, "GOMAXPROCS=1")
		out, err := child.CombinedOutput()
		for _, want := range []string{"stalled on " + cause, "simulate_test.go", "SEMA_SEED="} {
			if err == nil || !strings.Contains(string(out), want) {
				t.Fatalf("want a failure with %q, got %v:\n%s", want, err, out)
			}
		}
	}
}
