package client_test

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/transport"
)

// settleTime is enough for a worker to join, for the others to notice, and for the handovers.
const settleTime = 5 * time.Second

type workFunc = func(ctx context.Context, shard string, lock *client.Lock) error

func numbered(count int) (shards []string) {
	for i := range count {
		shards = append(shards, strconv.Itoa(i))
	}
	return shards
}

// untilCanceled is well-behaved work.
func untilCanceled(ctx context.Context, _ string, _ *client.Lock) error {
	<-ctx.Done()
	return ctx.Err()
}

// A fleet has workers that spread "feeds" on one fake node, in virtual time.
type fleet struct {
	*testing.T
	node    *fakenode.Node
	local   *transport.Local
	log     testutil.Buffer
	workers []*testWorker

	mu     sync.Mutex
	starts int
}

// A testWorker is one call of Spread.
type testWorker struct {
	client  *client.Client
	stop    context.CancelFunc
	ended   chan struct{}
	err     error           // valid once ended is closed
	running map[string]bool // guarded by fleet.mu
}

func withFleet(t *testing.T, test func(f *fleet)) {
	synctest.Test(t, func(t *testing.T) {
		f := &fleet{T: t, node: &fakenode.Node{ReclaimExpired: true}}
		f.local = transport.NewLocal(transport.ServerConfig{NodeID: "fake", Backend: f.node})
		defer f.local.Stop()
		defer func() {
			f.node.Intercept(nil)
			for _, w := range f.workers {
				w.stop()
				<-w.ended
				_ = w.client.Close()
			}
		}()
		test(f)
	})
}

// add starts a worker, and fails the test if that ever has two calls for one shard.
func (f *fleet) add(shards []string, opts client.LockOptions, work workFunc) *testWorker {
	ctx, stop := context.WithCancel(f.Context())
	logger := hclog.New(&hclog.LoggerOptions{Level: hclog.Warn, Output: &f.log})
	w := &testWorker{client: client.NewLocal(f.local, logger), stop: stop, ended: make(chan struct{}), running: map[string]bool{}}
	f.workers = append(f.workers, w)
	go func() {
		defer close(w.ended)
		w.err = w.client.Spread(ctx, "feeds", shards, opts, func(ctx context.Context, shard string, lock *client.Lock) error {
			defer f.begin(w, shard)()
			return work(ctx, shard, lock)
		})
	}()
	return w
}

func (f *fleet) begin(w *testWorker, shard string) (end func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if w.running[shard] {
		f.Errorf("a worker has two calls for shard %s", shard)
	}
	w.running[shard] = true
	f.starts++
	return func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		delete(w.running, shard)
	}
}

// addIdle starts workers whose work only waits for its cancellation.
func (f *fleet) addIdle(count int, shards []string) {
	for range count {
		f.add(shards, client.LockOptions{}, untilCanceled)
	}
}

// pass lets time pass, and returns the number of calls that have started since it last returned.
func (f *fleet) pass(d time.Duration) (starts int) {
	time.Sleep(d)
	synctest.Wait()
	f.mu.Lock()
	defer f.mu.Unlock()
	starts = f.starts
	f.starts = 0
	return starts
}

// requireShares requires that no shard has two calls, and that the workers have these numbers of calls, in any order.
func (f *fleet) requireShares(want ...int) {
	f.Helper()
	f.mu.Lock()
	defer f.mu.Unlock()
	var sizes []int
	served := map[string]bool{}
	for _, w := range f.workers {
		sizes = append(sizes, len(w.running))
		for shard := range w.running {
			if served[shard] {
				f.Errorf("shard %s has two workers", shard)
			}
			served[shard] = true
		}
	}
	slices.Sort(sizes)
	slices.Sort(want)
	if !slices.Equal(sizes, want) {
		f.Fatalf("the shares are %v, want %v\n%s", sizes, want, &f.log)
	}
}

func (f *fleet) requireWarnings(text string, want int) {
	f.Helper()
	if got := strings.Count(f.log.String(), text); got != want {
		f.Errorf("%q was logged %d times, want %d:\n%s", text, got, want, &f.log)
	}
}

// requireNoLocks requires that the node has no holder left.
func (f *fleet) requireNoLocks() {
	f.Helper()
	page, err := f.node.List(f.Context(), sema.ListRequest{Prefix: "feeds/", Limit: 10})
	if err != nil || len(page.Infos) > 0 {
		f.Errorf("locks are left: %+v, %v", page, err)
	}
}

// reject makes the node fail the requests that match.
func (f *fleet) reject(err error, matches func(req any) bool) {
	f.node.Intercept(func(_ context.Context, req any, apply func() error) error {
		if matches(req) {
			return err
		}
		return apply()
	})
}

func (w *testWorker) hasEnded() bool {
	select {
	case <-w.ended:
		return true
	default:
		return false
	}
}
