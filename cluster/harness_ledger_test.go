package cluster_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/testutil"
)

// cutSeed seeds the random choices of the disk fault tests.
var cutSeed = flag.Uint64("cutseed", uint64(time.Now().UnixNano()), "seed for power cuts and log corruption")

// A ledger records what a cluster has acknowledged. All of it must survive any node failure.
type ledger struct {
	mu       sync.Mutex
	era      int               // number of power cuts; a response counts only if none occurred since its request
	next     int               // number of the latest lock name
	held     map[string]uint64 // tokens of acknowledged acquires for which no release was sent
	freed    map[string]uint64 // tokens of acknowledged releases
	highest  uint64            // highest token
	rejected int               // acquires rejected because the disk is full

	acquired, released int
	violations         []string
}

func newLedger() *ledger { return &ledger{held: map[string]uint64{}, freed: map[string]uint64{}} }

// locksPerWorker is the number of locks that each worker keeps.
const locksPerWorker = 4

// work starts workers that acquire and release locks until ctx is done. It returns a function that
// waits for them.
func (l *ledger) work(ctx context.Context, c *client.Client, workers int) (wait func()) {
	var wg sync.WaitGroup
	era := l.era
	for range workers {
		wg.Go(func() {
			for ctx.Err() == nil {
				l.acquire(ctx, c, era)
				if name, token, ok := l.oldest(era, workers*locksPerWorker); ok {
					l.release(ctx, c, era, name, token)
				}
			}
		})
	}
	return wg.Wait
}

func (l *ledger) acquire(ctx context.Context, c *client.Client, era int) {
	l.mu.Lock()
	l.next++
	name := fmt.Sprintf("lock/%07d/%s", l.next, strings.Repeat("x", l.next%200))
	l.mu.Unlock()
	info, err := c.Acquire(ctx, name, "worker", time.Hour)
	l.mu.Lock()
	defer l.mu.Unlock()
	if errors.Is(err, sema.ErrFull) {
		l.rejected++
	}
	if err != nil || l.era != era {
		return // the outcome is unknown
	}
	if info.Status != sema.Acquired {
		l.violations = append(l.violations, fmt.Sprintf("acquire of the unused name %s returned %v", name, info.Status))
	}
	l.held[name] = info.Token
	l.highest = max(l.highest, info.Token)
	l.acquired++
}

// oldest removes the oldest lock from held and returns it, so that the caller can release it. It
// returns false unless held has more than enough locks.
func (l *ledger) oldest(era, enough int) (name string, token uint64, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.era != era || len(l.held) <= enough {
		return "", 0, false
	}
	for n, t := range l.held {
		if name == "" || n < name {
			name = n
			token = t
		}
	}
	delete(l.held, name)
	return name, token, true
}

func (l *ledger) release(ctx context.Context, c *client.Client, era int, name string, token uint64) {
	gone, err := c.ReleaseToken(ctx, name, token)
	l.mu.Lock()
	defer l.mu.Unlock()
	if err != nil || !gone || l.era != era { // If gone is false, an earlier try may have released the lock.
		return
	}
	l.freed[name] = token
	l.released++
}

// full reports whether an acquire was rejected with ErrFull since the last call.
func (l *ledger) full() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	n := l.rejected
	l.rejected = 0
	return n > 0
}

// releaseOne releases the oldest lock, and returns an error if the release is not acknowledged.
func (l *ledger) releaseOne(c *client.Client) error {
	l.mu.Lock()
	era := l.era
	before := l.released
	l.mu.Unlock()
	name, token, ok := l.oldest(era, 0)
	if !ok {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), testutil.Timeout)
	defer cancel()
	l.release(ctx, c, era, name, token)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.released == before {
		return fmt.Errorf("%s with token %d was not released", name, token)
	}
	return nil
}

func (l *ledger) acknowledged() (acquired, released int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.acquired, l.released
}

// powerFails must be called at the moment of a power cut. Later responses are ignored, because the
// writes behind them are discarded.
func (l *ledger) powerFails() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.era++
}

// verify compares the cluster's locks with the ledger and returns the differences.
func (l *ledger) verify(t testing.TB, c *client.Client) []string {
	t.Helper()
	ctx := testContext(t)
	l.mu.Lock()
	l.next++
	name := fmt.Sprintf("lock/%07d", l.next)
	l.mu.Unlock()
	fresh, err := c.Acquire(ctx, name, "verifier", time.Hour) // also waits for a leader
	if err != nil {
		t.Fatalf("acquire: %v", err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	violations := l.violations
	if fresh.Token <= l.highest {
		violations = append(violations, fmt.Sprintf("token %d was issued after token %d", fresh.Token, l.highest))
	}
	l.highest = max(l.highest, fresh.Token)
	l.held[name] = fresh.Token
	listed := listTokens(ctx, t, c)
	for name, token := range l.held {
		if info := currentLock(ctx, t, c, listed, name, token); info.Token != token {
			violations = append(violations, fmt.Sprintf("%s was acquired with token %d, but has token %d", name, token, info.Token))
		}
	}
	for name, token := range l.freed {
		if listed[name] != 0 && currentLock(ctx, t, c, nil, name, token).Token == token {
			violations = append(violations, fmt.Sprintf("%s was released, but is still held with token %d", name, token))
		}
	}
	return violations
}

// listTokens returns the token of every lock. The result may be slightly stale.
func listTokens(ctx context.Context, t testing.TB, c *client.Client) map[string]uint64 {
	t.Helper()
	tokens := map[string]uint64{}
	for req := (sema.ListRequest{}); ; {
		page, err := c.List(ctx, req)
		if err != nil {
			t.Fatal(err)
		}
		for _, info := range page.Infos {
			tokens[info.Name] = info.Token
		}
		if page.Next == "" {
			return tokens
		}
		req.After = page.Next
	}
}

// currentLock returns the state of a lock. If the listed token is not the expected one, it makes a
// consistent read.
func currentLock(ctx context.Context, t testing.TB, c *client.Client, listed map[string]uint64, name string, token uint64) sema.Info {
	t.Helper()
	if listed[name] == token {
		return sema.Info{Token: token}
	}
	info, err := c.Get(ctx, name)
	if err != nil && !errors.Is(err, sema.ErrNotFound) {
		t.Fatal(err)
	}
	return info
}
