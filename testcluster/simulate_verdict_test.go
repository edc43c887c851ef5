package testcluster

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/fence"
	"github.com/semanode/sema/internal/lib/wakeup"
	"github.com/semanode/sema/internal/testutil"
)

// sharingTTL is the TTL of a pool's queue.
const sharingTTL = 10 * time.Second

// A claim is a lock with the resources that no other holder may use.
type claim struct {
	*client.Lock
	resources []string
}

type claimFunc func(context.Context, *Replica) (claim, error)

// claimPermit returns a claimFunc for a semaphore, each of whose permits has one resource.
func claimPermit(permits int) claimFunc {
	return func(ctx context.Context, r *Replica) (claim, error) {
		lock, err := r.Client.Lock(ctx, "ramps", client.LockOptions{TTL: sharingTTL, Permits: permits})
		if err != nil {
			return claim{}, err
		}
		return claim{lock, []string{fmt.Sprint("ramp", lock.Slots()[0])}}, nil
	}
}

func claimMember(ctx context.Context, r *Replica) (claim, error) {
	lock, err := r.Client.LockOneOf(ctx, "queue", []string{"ramp1", "ramp2"}, client.LockOptions{TTL: sharingTTL})
	if err != nil {
		return claim{}, err
	}
	return claim{lock, []string{lock.Name()}}, nil
}

// claimReadOrWrite returns a claimFunc with which each reader uses its own resource, and the writer uses all.
func claimReadOrWrite(writer string) claimFunc {
	return func(ctx context.Context, r *Replica) (claim, error) {
		resources := []string{r.ID}
		if r.ID == writer {
			resources = []string{"c1", "c2", "c3"}
			wakeup.Sleep(ctx, sharingTTL/2)
		}
		lock, err := r.Client.Lock(ctx, "tree", client.LockOptions{TTL: sharingTTL, Shared: r.ID != writer})
		return claim{lock, resources}, err
	}
}

// sharingProgram returns a simulation of a program that has at most one bug.
func sharingProgram(acquire claimFunc, bug string) (SimulateOptions, program) {
	var tokens fence.Memory
	var violation error
	opts := smallSimulation()
	opts.TTL = sharingTTL
	opts.Check = func() error { return violation }
	return opts, func(ctx context.Context, r *Replica) {
		written := false
		for wakeup.Sleep(ctx, time.Second) {
			c, err := acquire(ctx, r)
			if err != nil {
				return
			}
			_ = r.Do("write", func() (err error) {
				for _, resource := range c.resources {
					err = errors.Join(err, tokens.Advance(ctx, resource, c.Token()))
				}
				if err != nil && bug == "stale write" {
					violation = errors.New(bug)
				}
				if written {
					violation = errors.New("repeated write")
				}
				written = err == nil
				return err
			})
			lost := errors.Is(c.Unlock(ctx), sema.ErrLost)
			if !lost || bug != "repeated write" {
				return
			}
		}
	}
}

func TestSimulateJudgesEveryKindOfLock(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	t.Parallel()
	for kind, acquire := range map[string]claimFunc{"semaphore": claimPermit(2), "pool": claimMember, "read lock": claimReadOrWrite("c1")} {
		for _, bug := range []string{"stale write", "repeated write"} {
			t.Run(kind+", "+bug, func(t *testing.T) {
				opts, p := sharingProgram(acquire, bug)
				opts.Duration = time.Hour // the run ends at the first failure
				wantFailure(t, opts, p, "Check failed: "+bug)
			})
		}
		t.Run(kind, func(t *testing.T) {
			opts, p := sharingProgram(acquire, "")
			Simulate(t, opts, p)
		})
	}
}

func TestSimulationWithoutStaleHolderIsInconclusive(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	t.Parallel()
	for kind, acquire := range map[string]claimFunc{"spare permits": claimPermit(50), "only readers": claimReadOrWrite("")} {
		t.Run(kind, func(t *testing.T) {
			opts, p := sharingProgram(acquire, "stale write")
			wantFailure(t, opts, p, "inconclusive", "more Clients than permits")
		})
	}
}

func TestSimulateDelaysResultUntilLockIsLost(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	var violation error
	opts := smallSimulation()
	opts.Check = func() error { return violation }
	wantFailure(t, opts, underLock(shopTTL, func(ctx context.Context, r *Replica) {
		var ranAt time.Time
		err := r.Do("write", func() error { ranAt = time.Now(); return nil })
		if err == nil && time.Since(ranAt) > shopTTL {
			_ = r.Do("write", func() error { violation = context.Cause(ctx); return nil })
		}
	}), "Check failed")
}

func TestEffectThatNeverSucceedsFailsUnlessAllowed(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	t.Parallel()
	for _, allowed := range []bool{false, true} {
		opts := smallSimulation()
		opts.AllowFailure = allowed
		report, ok := simulate(t, opts, underLock(shopTTL, func(_ context.Context, r *Replica) {
			_ = r.Do("read", succeed)
			_ = r.Do("write row/1", func() error { return errors.New("no such column") })
		}))
		isListed := strings.Contains(report, "never succeeded:\n  \"write row\": no such column")
		if ok != allowed || !isListed {
			t.Errorf("AllowFailure %v: passed = %v:\n%s", allowed, ok, report)
		}
	}
}

// An effect that follows only a rejection is rejected too, which is no reason to fail.
func TestSimulateAllowsStaleErrorPath(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	t.Parallel()
	var newest uint64
	notes := 0
	opts := smallSimulation()
	report, ok := simulate(t, opts, func(ctx context.Context, r *Replica) {
		for wakeup.Sleep(ctx, 100*time.Millisecond) {
			lock, err := r.Client.Lock(ctx, "shop", client.LockOptions{TTL: shopTTL})
			if err != nil {
				continue
			}
			checkToken := func() error {
				if lock.Token() < newest {
					return errors.New("stale token")
				}
				newest = lock.Token()
				return nil
			}
			if r.Do("write", checkToken) != nil {
				_ = r.Do("note the failure", func() error { notes++; return checkToken() })
			}
			_ = lock.Unlock(ctx)
		}
	})
	if !ok || notes == 0 {
		t.Errorf("passed = %v after %d notes:\n%s", ok, notes, report)
	}
}

// This is the check that docs/guides/simulation.md shows.
func TestCheckFindsDeadJob(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	t.Parallel()
	for _, dies := range []bool{false, true} {
		var lastRun time.Time
		opts := smallSimulation()
		opts.Check = func() error {
			if !lastRun.IsZero() && time.Since(lastRun) > 30*opts.TTL {
				return errors.New("the job has stopped")
			}
			return nil
		}
		runJob := underLock(shopTTL, func(_ context.Context, r *Replica) {
			if dies && r.host.sim.elapsed() > time.Minute {
				return
			}
			_ = r.Do("job", func() error { lastRun = time.Now(); return nil })
		})
		report, ok := simulate(t, opts, func(ctx context.Context, r *Replica) {
			var job sync.WaitGroup
			job.Go(func() { runJob(ctx, r) })
			writeOnce(ctx, r)
			job.Wait()
		})
		if ok == dies || strings.Contains(report, "the job has stopped") != dies {
			t.Errorf("the job dies: %v, but got:\n%s", dies, report)
		}
	}
}
