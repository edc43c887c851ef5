package testcluster_test

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/testcluster"
)

// innerTest is a testing.TB that records output and failures without affecting the real test.
type innerTest struct {
	testing.TB
	mu       sync.Mutex
	output   []string
	failed   bool
	cleanups []func()
}

// runInnerTest runs a test and its cleanups.
func runInnerTest(t *testing.T, test func(tb testing.TB)) *innerTest {
	t.Helper()
	o := &innerTest{TB: t}
	o.runInGoroutine(func() { test(o) })
	for _, cleanup := range slices.Backward(o.cleanups) {
		o.runInGoroutine(cleanup)
	}
	return o
}

// runInGoroutine runs do in its own goroutine, so that Fatal can exit it.
func (o *innerTest) runInGoroutine(do func()) {
	var wg sync.WaitGroup
	wg.Go(do)
	wg.Wait()
}

func (o *innerTest) text() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return strings.Join(o.output, "\n")
}

func (o *innerTest) record(text string, failed bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.output = append(o.output, text)
	o.failed = o.failed || failed
}

func (o *innerTest) Helper()                           {}
func (o *innerTest) Cleanup(do func())                 { o.cleanups = append(o.cleanups, do) }
func (o *innerTest) Log(args ...any)                   { o.record(fmt.Sprint(args...), false) }
func (o *innerTest) Logf(format string, args ...any)   { o.record(fmt.Sprintf(format, args...), false) }
func (o *innerTest) Error(args ...any)                 { o.record(fmt.Sprint(args...), true) }
func (o *innerTest) Errorf(format string, args ...any) { o.record(fmt.Sprintf(format, args...), true) }

func (o *innerTest) Fatal(args ...any) {
	o.Error(args...)
	runtime.Goexit()
}

func (o *innerTest) Fatalf(format string, args ...any) {
	o.Errorf(format, args...)
	runtime.Goexit()
}

func (o *innerTest) Failed() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.failed
}

// expectFailure checks that the test failed, and that its output contains all the given strings.
func (o *innerTest) expectFailure(t *testing.T, with ...string) {
	t.Helper()
	if !o.Failed() {
		t.Errorf("the test passed, want a failure with %q", with)
	}
	for _, part := range with {
		if !strings.Contains(o.text(), part) {
			t.Errorf("the test printed:\n%s\nwant it to contain %q", o.text(), part)
		}
	}
}

const (
	// patience is the timeout of a call that must succeed.
	patience = 20 * time.Second
	// long is the TTL of locks that outlast any test.
	long = 10 * time.Minute
)

func within(d time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.Background(), d)
}

// acquired acquires a semaphore that must be free.
func acquired(t testing.TB, svc sema.Service, name string) sema.Info {
	t.Helper()
	ctx, cancel := within(patience)
	defer cancel()
	info, err := svc.Acquire(ctx, name, "owner", long)
	if err != nil || info.Status != sema.Acquired {
		t.Fatalf("acquiring %s: status %v, error %v", name, info.Status, err)
	}
	return info
}

func released(t testing.TB, svc sema.Service, name string) {
	t.Helper()
	ctx, cancel := within(patience)
	defer cancel()
	if err := svc.Release(ctx, name); err != nil {
		t.Fatalf("releasing %s: %v", name, err)
	}
}

// expectService checks that a semaphore can be acquired and released.
func expectService(t testing.TB, cl *client.Client) {
	t.Helper()
	svc := cl.Fork()
	acquired(t, svc, "probe")
	released(t, svc, "probe")
}

// expectNoService checks that an acquire fails.
func expectNoService(t testing.TB, cl *client.Client) {
	t.Helper()
	ctx, cancel := within(5 * time.Second)
	defer cancel()
	if info, err := cl.Fork().Acquire(ctx, "unavailable", "owner", sema.MinTimeout); err == nil {
		t.Fatalf("Acquire returned %+v, want an error", info)
	}
}

// expectStillHeld checks that a lock still has the same token.
func expectStillHeld(t testing.TB, cl *client.Client, hold sema.Info) {
	t.Helper()
	ctx, cancel := within(patience)
	defer cancel()
	info, err := cl.Get(ctx, hold.Name)
	if err != nil || info.Token != hold.Token {
		t.Fatalf("%s: want token %d, got %d, error %v", hold.Name, hold.Token, info.Token, err)
	}
}

// awaitOtherLeader waits until a node other than id is the leader.
func awaitOtherLeader(c *testcluster.Cluster, id string) *cluster.Node {
	var leader *cluster.Node
	c.Eventually("a node other than "+id+" leads", func() error {
		if leader = c.Leader(); leader.ID() == id {
			return fmt.Errorf("%s is still the leader", id)
		}
		return nil
	})
	return leader
}

func others(c *testcluster.Cluster, id string) []string {
	return slices.DeleteFunc(c.IDs(), func(other string) bool { return other == id })
}
