package client_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/transport"
)

// entryLocks is the number of renewals in one log entry.
const entryLocks = 512

// slowLeader grants every acquire at once. It renews like a released node, one log entry after the
// other, and denies the renewal of names that start with "denied".
type slowLeader struct {
	fakenode.Default
	entryTime  atomic.Int64 // a time.Duration
	maxEntries atomic.Int64 // per request, if not 0; the remaining locks are rejected
	token      atomic.Uint64
}

func (s *slowLeader) Acquire(_ context.Context, req wire.AcquireRequest) (sema.Info, error) {
	return sema.Info{Status: sema.Acquired, Name: req.Name, Owner: req.Owner, Timeout: req.Timeout, Token: s.token.Add(1)}, nil
}

func (s *slowLeader) TouchAll(ctx context.Context, req wire.TouchAllRequest) ([]wire.TouchOutcome, error) {
	outcomes := make([]wire.TouchOutcome, len(req.Holds))
	entries := 0
	limit := int(s.maxEntries.Load())
	for i, h := range req.Holds {
		if limit > 0 && i >= limit*entryLocks {
			outcomes[i].Err = sema.ErrOverloaded
			continue
		}
		entries = i/entryLocks + 1
		if strings.HasPrefix(h.Name, "denied") {
			outcomes[i].Err = sema.ErrDenied
		}
	}
	select {
	case <-time.After(time.Duration(entries) * time.Duration(s.entryTime.Load())):
		return outcomes, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func withSlowLeader(t *testing.T, entryTime time.Duration, test func(*testing.T, *slowLeader, *client.Client)) {
	synctest.Test(t, func(t *testing.T) {
		leader := new(slowLeader)
		leader.entryTime.Store(int64(entryTime))
		local := transport.NewLocal(transport.ServerConfig{NodeID: "slow", Backend: leader})
		defer local.Stop()
		c := client.NewLocal(local, nil)
		defer c.Close()
		test(t, leader, c)
	})
}

// lockEntries acquires enough locks to fill the given number of log entries.
func lockEntries(t *testing.T, c *client.Client, prefix string, entries int, opts client.LockOptions) []*client.Lock {
	t.Helper()
	opts.Owner = "owner"
	locks := make([]*client.Lock, entries*entryLocks)
	for i := range locks {
		var err error
		if locks[i], err = c.TryLock(t.Context(), fmt.Sprint(prefix, i), opts); err != nil {
			t.Fatal(err)
		}
	}
	return locks
}

func wantHeld(t *testing.T, locks []*client.Lock, atLeast int) {
	t.Helper()
	held := 0
	for _, l := range locks {
		if l.Context().Err() == nil {
			held++
		}
	}
	if held < atLeast {
		t.Errorf("%d of %d locks are held, want at least %d", held, len(locks), atLeast)
	}
}

func TestRenewalSplitsRequestsThatWouldTimeOut(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	withSlowLeader(t, 300*time.Millisecond, func(t *testing.T, _ *slowLeader, c *client.Client) {
		locks := lockEntries(t, c, "a", 10, client.LockOptions{})
		time.Sleep(time.Minute)
		wantHeld(t, locks, len(locks))
	})
}

func TestRenewalShrinksRequestsWhenLatencyRises(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	withSlowLeader(t, time.Millisecond, func(t *testing.T, leader *slowLeader, c *client.Client) {
		locks := lockEntries(t, c, "a", 12, client.LockOptions{Timeout: 24 * time.Second})
		time.Sleep(20 * time.Second)
		leader.entryTime.Store(int64(600 * time.Millisecond))
		time.Sleep(time.Minute)
		wantHeld(t, locks, len(locks))
	})
}

func TestRenewalGrowsRequestsOnFastNetwork(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	withSlowLeader(t, time.Millisecond, func(t *testing.T, leader *slowLeader, c *client.Client) {
		locks := lockEntries(t, c, "a", 8, client.LockOptions{})
		time.Sleep(35 * time.Second)
		if first, last := locks[0].Deadline(), locks[len(locks)-1].Deadline(); !first.Equal(last) {
			t.Errorf("the locks were renewed %v apart, want one request", last.Sub(first))
		}
	})
}

// Two thirds of the TTL suffice for 7 entries. The margin for skipping locks may cost one of them.
func TestRenewalLosesOnlyExcessLocks(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	withSlowLeader(t, 800*time.Millisecond, func(t *testing.T, _ *slowLeader, c *client.Client) {
		locks := lockEntries(t, c, "a", 12, client.LockOptions{Timeout: 9 * time.Second, WindDown: time.Nanosecond})
		time.Sleep(time.Minute)
		wantHeld(t, locks, 6*entryLocks)
	})
}

// The leases end faster than the leader renews, so the most urgent lock is always beyond saving.
func TestRenewalSkipsLocksThatCannotBeSaved(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	withSlowLeader(t, time.Hour, func(t *testing.T, leader *slowLeader, c *client.Client) {
		var locks []*client.Lock
		for i := range 16 {
			locks = append(locks, lockEntries(t, c, fmt.Sprint(i, "/"), 1, client.LockOptions{Timeout: 12 * time.Second})...)
			time.Sleep(600 * time.Millisecond)
		}
		time.Sleep(time.Until(locks[0].Deadline()))
		leader.entryTime.Store(int64(900 * time.Millisecond))
		time.Sleep(time.Minute)
		wantHeld(t, locks, 5*entryLocks)
	})
}

func TestRenewalOfManyLocksDoesNotStarveShortTTL(t *testing.T) {
	testutil.Slow(t)
	for _, windDown := range []time.Duration{time.Nanosecond, 750 * time.Millisecond} {
		withSlowLeader(t, 100*time.Millisecond, func(t *testing.T, _ *slowLeader, c *client.Client) {
			locks := lockEntries(t, c, "a", 14, client.LockOptions{Timeout: 12 * time.Second})
			short, err := c.TryLock(t.Context(), "short", client.LockOptions{Timeout: 1500 * time.Millisecond, WindDown: windDown})
			if err != nil {
				t.Fatal(err)
			}
			time.Sleep(13 * time.Second)
			wantHeld(t, append(locks, short), len(locks)+1)
		})
	}
}

func TestRenewalResumesAfterPartialResult(t *testing.T) {
	testutil.Slow(t)
	withSlowLeader(t, time.Millisecond, func(t *testing.T, leader *slowLeader, c *client.Client) {
		locks := lockEntries(t, c, "a", 8, client.LockOptions{})
		leader.maxEntries.Store(1)
		time.Sleep(time.Minute)
		wantHeld(t, locks, len(locks))
	})
}

func TestDeniedRenewalsDoNotBlockOthers(t *testing.T) {
	testutil.Slow(t)
	withSlowLeader(t, time.Millisecond, func(t *testing.T, _ *slowLeader, c *client.Client) {
		lockEntries(t, c, "denied", 2, client.LockOptions{})
		locks := lockEntries(t, c, "a", 1, client.LockOptions{})
		time.Sleep(time.Minute)
		wantHeld(t, locks, len(locks))
	})
}

// One request for all locks would suddenly take longer than their leases last.
func TestRenewalFollowsALateLargeRequestWithSmallOnes(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	withSlowLeader(t, time.Millisecond, func(t *testing.T, leader *slowLeader, c *client.Client) {
		locks := lockEntries(t, c, "a", 12, client.LockOptions{Timeout: 9 * time.Second, WindDown: time.Nanosecond})
		time.Sleep(10 * time.Second)
		leader.entryTime.Store(int64(800 * time.Millisecond))
		time.Sleep(30 * time.Second)
		wantHeld(t, locks, 4*entryLocks)
	})
}
