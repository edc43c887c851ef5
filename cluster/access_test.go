package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/server/access"
	"github.com/semanode/sema/internal/testutil"
)

// Tokens of the identities that startWithAccessControl defines.
var worker, reader, flooder = access.NewToken(), access.NewToken(), access.NewToken()

// startWithAccessControl starts n nodes with three identities: worker has a lock quota, flooder has a
// rate limit, and reader has neither.
func startWithAccessControl(t testing.TB, n int, tune func(*cluster.Config)) *harness {
	t.Helper()
	file := teamAccessFile(t)
	return startHarness(t, n, func(c *cluster.Config) {
		c.AccessFile = file
		if tune != nil {
			tune(c)
		}
	})
}

func teamAccessFile(t testing.TB) string {
	return writeAccessFile(t, `
identities:
  - {name: worker, tokens: ["`+worker.Hash().String()+`"], limits: {holds: 5}}
  - {name: reader, tokens: ["`+reader.Hash().String()+`"]}
  - {name: flooder, tokens: ["`+flooder.Hash().String()+`"], limits: {requests-per-second: 500, burst: 100}}
rules:
  - {who: [worker, reader, flooder], names: ["a/", "c/"], rights: [read, acquire]}
  - {who: [worker], names: [""], rights: [acquire]}
`)
}

// An identity's usage is replicated state, so its quota still applies after a failover and after a
// restart of the whole cluster.
func TestQuotaSurvivesFailoverAndRestart(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		h := startWithAccessControl(t, 3, func(c *cluster.Config) {
			c.SnapshotThreshold = 8
			c.SnapshotInterval = 50 * time.Millisecond
		})
		c := h.clientAs(worker)
		for i := range 5 {
			acquire(t, c, fmt.Sprint("a/", i), "me", 10*time.Minute)
		}
		full := func(step string, c *client.Client) {
			t.Helper()
			var limit *sema.LimitError
			if _, err := c.Acquire(testContext(t), "a/more", "me", time.Minute); !errors.As(err, &limit) || limit.Most != 5 {
				t.Fatalf("%s: got %v, want a LimitError for 5 locks", step, err)
			}
			if _, err := c.AcquireWait(testContext(t), "a/0", "me", time.Minute, nil); !errors.Is(err, sema.ErrLimit) {
				t.Fatalf("%s: wait: got %v, want ErrLimit", step, err)
			}
		}
		full("initially", c)
		h.kill(h.leader().ID())
		h.leader()
		full("after a failover", c)
		if err := c.Release(testContext(t), "a/0"); err != nil {
			t.Fatal(err)
		}
		acquire(t, c, "a/0", "me", 10*time.Minute)
		full("after a release and an acquire", c)
		acquire(t, h.clientAs(reader), "a/other", "other", time.Minute) // other identities are unaffected

		for i := range 20 { // enough entries for a snapshot
			acquire(t, h.leader(), fmt.Sprint("embedded/", i), "no account", time.Minute)
		}
		var ids []string
		for id, n := range h.nodes {
			testutil.Until(t, id+" has a snapshot", func() bool { return n.LastSnapshot() != "0" })
			ids = append(ids, id)
		}
		for _, id := range ids {
			h.kill(id)
		}
		for _, id := range ids {
			h.start(id)
		}
		h.leader()
		full("after a full restart", h.clientAs(worker))
	})
}

// Names that the client may not read do not shorten a page, which would reveal that they exist.
func TestListReturnsOnlyReadableNames(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		h := startWithAccessControl(t, 1, nil)
		var want []string
		for i := range 30 {
			for _, prefix := range []string{"a/", "b/", "c/", "d"} {
				name := fmt.Sprintf("%s%02d", prefix, i)
				acquire(t, h.leader(), name, "o", time.Minute)
				if prefix == "a/" || prefix == "c/" {
					want = append(want, name)
				}
			}
		}
		slices.Sort(want)
		c := h.clientAs(reader)
		for _, size := range []int{1, 7, 30, 60, 100} {
			var got []string
			req := sema.ListRequest{Limit: size}
			for {
				page, err := c.List(testContext(t), req)
				if err != nil {
					t.Fatal(err)
				}
				for _, info := range page.Infos {
					got = append(got, info.Name)
				}
				if page.Next == "" {
					break
				}
				if len(page.Infos) != size {
					t.Errorf("got a page of %d, want %d", len(page.Infos), size)
				}
				req.After = page.Next
			}
			if !slices.Equal(got, want) {
				t.Errorf("page size %d: got %q, want %q", size, got, want)
			}
		}
		if _, err := c.List(testContext(t), sema.ListRequest{Prefix: "b/"}); !errors.Is(err, sema.ErrDenied) {
			t.Errorf("list without permission: got %v, want ErrDenied", err)
		}
		if _, err := c.ForceRelease(testContext(t), "a/01", 1); !errors.Is(err, sema.ErrDenied) {
			t.Errorf("forced release without permission: got %v, want ErrDenied", err)
		}
		if _, err := h.clientAs("").Get(testContext(t), "a/01"); !errors.Is(err, sema.ErrUnauthenticated) {
			t.Errorf("get without a token: got %v, want ErrUnauthenticated", err)
		}
		if err := errors.Join(h.leader().Release(testContext(t), "b/01")); err != nil { // access control does not apply to the embedding program
			t.Error(err)
		}
	})
}

// One identity sends far more requests than its rate limit allows. The nodes pace both its accepted and
// its rejected requests, and do not delay another identity.
func TestRateLimitPacesFloodWithoutDelayingOthers(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		quiet, flooded := flood(t, startWithAccessControl(t, 3, nil), 16, 100)
		if flooded > 3*quiet {
			t.Errorf("p99 of another identity during the flood: got %v, want at most %v", flooded, 3*quiet)
		}
	})
}

// TestFloodLatency logs the latency of a lock cycle during a flood. It is not parallel, because it measures real time.
func TestFloodLatency(t *testing.T) {
	testutil.Long(t)
	file := teamAccessFile(t)
	flood(t, startRealHarness(t, 3, func(c *cluster.Config) { c.AccessFile = file }), 64, 200)
}

// flood checks that the nodes pace a flood of acquires. It returns the p99 of another identity's lock
// cycles before and during the flood.
func flood(t *testing.T, h *harness, flooders, cycles int) (quiet, flooded time.Duration) {
	mine := h.clientAs(reader)
	measure := func() (p50, p99 time.Duration) {
		var all []time.Duration
		for i := range cycles {
			began := time.Now()
			name := fmt.Sprint("a/mine", i)
			acquire(t, mine, name, "me", time.Minute)
			if err := mine.Release(testContext(t), name); err != nil {
				t.Fatal(err)
			}
			all = append(all, time.Since(began))
		}
		slices.Sort(all)
		return all[len(all)/2], all[len(all)*99/100]
	}
	quiet50, quiet99 := measure()
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	var mu sync.Mutex
	accepted := 0
	rejected := 0
	began := time.Now()
	for i := range flooders {
		c := h.clientAs(flooder)
		wg.Go(func() {
			for n := 0; ctx.Err() == nil; n++ {
				_, err := c.Acquire(ctx, fmt.Sprintf("c/flood%d/%d", i, n), "flood", time.Minute)
				mu.Lock()
				if errors.Is(err, sema.ErrLimit) {
					rejected++
				} else {
					accepted++
				}
				mu.Unlock()
			}
		})
	}
	p50, p99 := measure()
	cancel()
	wg.Wait()
	took := time.Since(began).Seconds()
	rate := float64(accepted) / took
	t.Logf("cycle time: %v (p99 %v); with %d accepted (%.0f/s) and %d rejected flood calls: %v (p99 %v)",
		quiet50, quiet99, accepted, rate, rejected, p50, p99)
	if rejected == 0 {
		t.Error("no flood call was rejected")
	}
	if most := int(2*500*took) + 500; rejected > most {
		t.Errorf("%d calls were rejected, want at most %d: rejections must also be paced", rejected, most)
	}
	if most := 3*int(500*took+100) + flooders; accepted > most { // Each node has its own limiter, and each flooder's last call was canceled.
		t.Errorf("%d calls were accepted, want at most %d", accepted, most)
	}
	return quiet99, p99
}

func TestOpenRejectsInvalidAccessFile(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := newHarness(t, 1, func(c *cluster.Config) { c.AccessFile = writeAccessFile(t, "rulez: []\n") })
		cfg := h.cfgs["n1"]
		node, err := cluster.Open(context.Background(), cfg)
		if err == nil {
			_ = node.Close()
			t.Fatal("Open succeeded")
		}
		if !errors.Is(err, sema.ErrInvalid) || !strings.Contains(err.Error(), `did you mean "rules"?`) || !strings.Contains(err.Error(), cfg.AccessFile) {
			t.Errorf("got %v, want ErrInvalid with the file and a suggestion", err)
		}
	})
}

// When an acquire reaches a quota, the leader reclaims expired locks: the identity's own for its quota,
// and any identity's for a cluster-wide quota. Valid locks are kept.
func TestQuotaReclaimsExpiredLocks(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	for limit, crashed := range map[string]access.Token{"cluster: {holds: 3}": reader, "cluster: {names: 3}": reader, "limits: {holds: 3}": worker} {
		runSimulated(t, limit, func(t *testing.T) {
			file := writeAccessFile(t, limit+`
identities:
  - {name: worker, tokens: ["`+worker.Hash().String()+`"]}
  - {name: reader, tokens: ["`+reader.Hash().String()+`"]}
rules:
  - {who: ["*"], names: [""], rights: [read, acquire]}
`)
			h := startHarness(t, 3, func(c *cluster.Config) { c.AccessFile = file })
			ctx := testContext(t)
			c := h.clientAs(worker)
			other := h.clientAs(crashed)
			crash := func(name string) {
				testutil.Eventually(t, "the quota admits "+name, func() error { _, err := other.Acquire(ctx, name, "crashed", sema.MinTimeout); return err })
			}
			acquire(t, c, "kept", "me", time.Hour)
			crash("crashed/1")
			crash("crashed/2")
			testutil.Eventually(t, "the quota admits an acquire", func() error { _, err := c.Acquire(ctx, "next", "me", time.Hour); return err })
			if got, err := c.Get(ctx, "crashed/1"); !errors.Is(err, sema.ErrNotFound) {
				t.Errorf("expired lock: got %+v, %v, want ErrNotFound", got, err)
			}
			crash("crashed/3")
			testutil.Eventually(t, "the quota admits a wait", func() error { _, err := c.AcquireWait(ctx, "last", "me", time.Hour, nil); return err })
			if _, err := c.Acquire(ctx, "more", "me", time.Hour); !errors.Is(err, sema.ErrLimit) {
				t.Errorf("acquire with no expired lock to reclaim: got %v, want ErrLimit", err)
			}
			for _, name := range []string{"kept", "next", "last"} {
				if err := c.Release(ctx, name); err != nil {
					t.Errorf("%s: %v", name, err)
				}
			}
		})
	}
}
