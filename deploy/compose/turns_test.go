package compose_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/deploy/internal/dockertest"
)

// contenders are clients that compete for one lock, each over its own connections.
type turns struct {
	t testing.TB

	mu     sync.Mutex
	inside int
	token  uint64 // of the latest grant
	grants int    // since reset
	last   time.Time
	gap    time.Duration // longest time between two grants since reset
}

func (p *project) takeTurns() *turns {
	p.Helper()
	ts := &turns{t: p}
	ctx, cancel := context.WithCancel(context.Background())
	var clients sync.WaitGroup
	for range 2 {
		c := p.client()
		clients.Go(func() {
			for ctx.Err() == nil {
				ts.take(ctx, c)
			}
		})
	}
	p.Cleanup(func() { cancel(); clients.Wait() })
	ts.begin()
	ts.goOn()
	return ts
}

// take acquires the lock and holds it briefly.
func (ts *turns) take(ctx context.Context, c *client.Client) {
	lock, err := c.Lock(ctx, "turns", client.LockOptions{})
	if err != nil {
		if ctx.Err() == nil {
			ts.t.Errorf("lock: %v", err)
		}
		return
	}
	ts.enter(lock.Token())
	select {
	case <-time.After(10 * time.Millisecond): // the work
	case <-lock.Context().Done():
	}
	ts.leave()
	if err := lock.Unlock(context.WithoutCancel(ctx)); err != nil {
		ts.t.Errorf("unlock: %v", err)
	}
}

func (ts *turns) enter(token uint64) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	if ts.inside++; ts.inside > 1 {
		ts.t.Errorf("two hold at once, with the tokens %d and %d", ts.token, token)
	}
	if token <= ts.token {
		ts.t.Errorf("token %d after %d", token, ts.token)
	}
	now := time.Now()
	ts.gap = max(ts.gap, now.Sub(ts.last))
	ts.token, ts.last = token, now
	ts.grants++
}

func (ts *turns) leave() {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	ts.inside--
}

// reset restarts the count of grants and the measurement of gaps.
func (ts *turns) begin() {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	ts.grants, ts.gap, ts.last = 0, 0, time.Now()
}

// awaitProgress waits for ten more grants.
func (ts *turns) goOn() {
	ts.t.Helper()
	ts.mu.Lock()
	from := ts.grants
	ts.mu.Unlock()
	dockertest.Until(ts.t, func() error {
		ts.mu.Lock()
		defer ts.mu.Unlock()
		if ts.grants < from+10 {
			return errors.New("nothing is granted")
		}
		return nil
	})
}

func (ts *turns) longest() time.Duration {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	return max(ts.gap, time.Since(ts.last))
}
