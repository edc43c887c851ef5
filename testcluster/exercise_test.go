package testcluster_test

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fence"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/testcluster"
)

// exerciseOptions returns options under which holders are paused and lose their locks. It omits
// cluster faults, because they need several nodes, whose messages dominate the cost of virtual time.
// The tests in example_test.go cover those.
func exerciseOptions() testcluster.ExerciseOptions {
	return testcluster.ExerciseOptions{Duration: 4 * time.Minute, Faults: []testcluster.Fault{}, Options: testcluster.Options{Nodes: 1}}
}

func exerciseFor(duration time.Duration) testcluster.ExerciseOptions {
	opts := exerciseOptions()
	opts.Duration = duration
	return opts
}

// ignoreContext simulates work that does not check its context.
func ignoreContext(d time.Duration) { <-time.After(d) }

func TestSectionWithoutContextAndTokenIsCaught(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	t.Parallel()
	balance := 0
	report := testcluster.Examine(t, exerciseOptions(), func(_ context.Context, lock *testcluster.Held) error {
		for range 4 {
			_ = lock.Do("add one", func() error { balance++; return nil })
			ignoreContext(time.Second)
		}
		return nil
	})
	t.Log(report)
	for _, kind := range []string{testcluster.TwoAtOnce, testcluster.WorkAfterCancel, testcluster.OldToken} {
		if !slices.ContainsFunc(report.Mistakes, func(m testcluster.Mistake) bool { return m.Kind == kind && len(m.Story) > 2 }) {
			t.Errorf("not caught: %s", kind)
		}
	}
}

// The section checks its context before each write, but the store does not check the token. A pause
// between the check and the write must reveal that.
func TestSectionWithoutTokenIsCaught(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	t.Parallel()
	report := testcluster.Examine(t, exerciseOptions(), func(ctx context.Context, lock *testcluster.Held) error {
		for range 4 {
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			_ = lock.Do("write", func() error { return nil })
			select {
			case <-time.After(time.Second):
			case <-ctx.Done():
			}
		}
		return nil
	})
	if len(report.Mistakes) != 1 || report.Mistakes[0].Kind != testcluster.OldToken {
		t.Fatal(report)
	}
}

func TestSectionWithContextAndTokenPasses(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	t.Parallel()
	var store fence.Memory
	testcluster.Exercise(t, exerciseOptions(), func(ctx context.Context, lock *testcluster.Held) error {
		for range 4 {
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			if err := lock.Do("write", func() error { return store.Advance(context.WithoutCancel(ctx), lock.Name(), lock.Token()) }); err != nil {
				return err
			}
			select {
			case <-time.After(time.Second):
			case <-ctx.Done():
			}
		}
		return nil
	})
}

// threeAtOnce returns options for a semaphore with three permits. The long tier adds cluster faults.
func threeAtOnce() testcluster.ExerciseOptions {
	opts := exerciseOptions()
	opts.Duration = 3 * time.Minute
	opts.Terms = sema.Terms{Permits: 3}
	if testutil.LongEnabled() {
		opts.Faults = nil
		opts.Options = testcluster.Options{ElectionTimeout: 2 * time.Second}
	}
	return opts
}

func TestCorrectSectionsWithPermitsPass(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	t.Parallel()
	var store fence.Memory
	var slots [3]bool // the last slot is assigned only while there are two other holders
	testcluster.Exercise(t, threeAtOnce(), func(ctx context.Context, lock *testcluster.Held) error {
		for range 4 {
			err := lock.Do("write", func() error {
				slots[lock.Slots()[0]] = true
				return store.AdvanceFence(context.WithoutCancel(ctx), lock.Name(), lock.Fence())
			})
			if err != nil {
				return err
			}
			select {
			case <-time.After(time.Second):
			case <-ctx.Done():
				return context.Cause(ctx)
			}
		}
		return nil
	})
	if slots != [3]bool{true, true, true} {
		t.Errorf("used slots: %v, want all three", slots)
	}
}

func TestIncorrectSectionsWithPermitsAreCaught(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	t.Parallel()
	report := testcluster.Examine(t, threeAtOnce(), func(_ context.Context, lock *testcluster.Held) error {
		for range 4 {
			_ = lock.Do("write", func() error { return nil })
			ignoreContext(time.Second)
		}
		return nil
	})
	for _, kind := range []string{testcluster.TooManyAtOnce, testcluster.WorkAfterCancel, testcluster.OldToken} {
		if !slices.ContainsFunc(report.Mistakes, func(m testcluster.Mistake) bool { return m.Kind == kind }) {
			t.Errorf("not caught: %s; %v", kind, report)
		}
	}
}

func TestExerciseWithoutEffectsIsInconclusive(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	t.Parallel()
	report := testcluster.Examine(t, exerciseFor(time.Minute), func(context.Context, *testcluster.Held) error { return nil })
	if report.OK() || len(report.Trouble) == 0 {
		t.Fatal(report)
	}
}

// A section may run until its lock is lost, as an elected leader does, and may use several goroutines.
// The end of the exercise cancels it.
func TestSectionEndsWithTheExercise(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	var store fence.Memory
	testcluster.Exercise(t, exerciseOptions(), func(ctx context.Context, lock *testcluster.Held) error {
		write := func() error {
			return lock.Do("write", func() error { return store.Advance(context.Background(), lock.Name(), lock.Token()) })
		}
		other := make(chan error, 1)
		for {
			go func() { other <- write() }()
			if err := write(); err != nil {
				<-other
				return err
			}
			if err := <-other; err != nil {
				return err
			}
			select {
			case <-time.After(time.Second):
			case <-ctx.Done():
				return context.Cause(ctx)
			}
		}
	})
}

func TestSectionThatPanicsOrExitsIsReported(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name    string
		section testcluster.Section
		want    string
	}{
		{"panics", func(context.Context, *testcluster.Held) error { panic("out of paper") }, "panicked: out of paper"},
		{"exits its goroutine", func(context.Context, *testcluster.Held) error { runtime.Goexit(); return nil }, "return an error instead"},
	} {
		t.Run(c.name, func(t *testing.T) {
			report := testcluster.Examine(t, exerciseFor(10*time.Second), c.section)
			if len(report.Trouble) == 0 || !strings.Contains(report.Trouble[0].Error(), c.want) {
				t.Fatalf("want %q, got %v", c.want, report)
			}
		})
	}
}

func TestExerciseWithoutClusterFaultsStillPausesHolders(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	t.Parallel()
	report := testcluster.Examine(t, exerciseOptions(), func(_ context.Context, lock *testcluster.Held) error {
		return lock.Do("write", func() error { return nil })
	})
	if report.Stalls == 0 || report.Lost == 0 {
		t.Fatal(report)
	}
}

func TestClusterPanicsAfterItsTestEnds(t *testing.T) {
	t.Parallel()
	var kept *testcluster.Cluster
	testcluster.Run(t, testcluster.Options{}, func(_ *testing.T, c *testcluster.Cluster) { kept = c })
	defer func() {
		if p := recover(); p == nil || !strings.Contains(fmt.Sprint(p), "used after its test ended") {
			t.Fatalf("got %v", p)
		}
	}()
	kept.Leader()
}
