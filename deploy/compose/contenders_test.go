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
type contenders struct {
	t testing.TB

	mu      sync.Mutex
	holders int
	token   uint64 // of the latest grant
	grants  int    // since reset
	last    time.Time
	gap     time.Duration // longest time between two grants since reset
}

func (p *project) startContenders() *contenders {
	p.Helper()
	cs := &contenders{t: p}
	ctx, cancel := context.WithCancel(context.Background())
	var clients sync.WaitGroup
	for range 2 {
		c := p.client()
		clients.Go(func() {
			for ctx.Err() == nil {
				cs.take(ctx, c)
			}
		})
	}
	p.Cleanup(func() { cancel(); clients.Wait() })
	cs.reset()
	cs.awaitProgress()
	return cs
}

// take acquires the lock and holds it briefly.
func (cs *contenders) take(ctx context.Context, c *client.Client) {
	lock, err := c.Lock(ctx, "turns", client.LockOptions{})
	if err != nil {
		if ctx.Err() == nil {
			cs.t.Errorf("lock: %v", err)
		}
		return
	}
	cs.enter(lock.Token())
	select {
	case <-time.After(10 * time.Millisecond): // the work
	case <-lock.Context().Done():
	}
	cs.leave()
	if err := lock.Unlock(context.WithoutCancel(ctx)); err != nil {
		cs.t.Errorf("unlock: %v", err)
	}
}

func (cs *contenders) enter(token uint64) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	if cs.holders++; cs.holders > 1 {
		cs.t.Errorf("two clients hold the lock, with tokens %d and %d", cs.token, token)
	}
	if token <= cs.token {
		cs.t.Errorf("token %d after %d", token, cs.token)
	}
	now := time.Now()
	cs.gap = max(cs.gap, now.Sub(cs.last))
	cs.token = token
	cs.last = now
	cs.grants++
}

func (cs *contenders) leave() {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	cs.holders--
}

// reset restarts the count of grants and the measurement of gaps.
func (cs *contenders) reset() {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	cs.grants = 0
	cs.gap = 0
	cs.last = time.Now()
}

// awaitProgress waits for ten more grants.
func (cs *contenders) awaitProgress() {
	cs.t.Helper()
	cs.mu.Lock()
	from := cs.grants
	cs.mu.Unlock()
	dockertest.Until(cs.t, func() error {
		cs.mu.Lock()
		defer cs.mu.Unlock()
		if cs.grants < from+10 {
			return errors.New("timed out waiting for more grants")
		}
		return nil
	})
}

func (cs *contenders) longest() time.Duration {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	return max(cs.gap, time.Since(cs.last))
}
