package testcluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/server/access"
	"github.com/semanode/sema/internal/testutil"
)

// A waitPath waits for the lock "job" through one node, with a TTL of an hour.
type waitPath func(ctx context.Context, c *Cluster, through string) error

var waiterToken = access.NewToken()

// waitPaths are the ways in which a follower forwards a wait.
var waitPaths = []struct {
	name   string
	access bool // the nodes have an access file
	wait   waitPath
}{
	{"shared stream", false, waitInProcess},
	{"traced", false, func(ctx context.Context, c *Cluster, through string) error {
		span := trace.NewSpanContext(trace.SpanContextConfig{TraceID: trace.TraceID{1}, SpanID: trace.SpanID{1}, TraceFlags: trace.FlagsSampled})
		return waitInProcess(trace.ContextWithSpanContext(ctx, span), c, through)
	}},
	{"HTTP", false, waitOverHTTP("")},
	{"HTTP with an identity", true, waitOverHTTP(waiterToken)},
}

func waitInProcess(ctx context.Context, c *Cluster, through string) error {
	local := c.Node(through).Client()
	defer local.Close()
	_, err := local.AcquireWait(ctx, "job", "waiter", time.Hour, nil)
	return err
}

func waitOverHTTP(token access.Token) waitPath {
	return func(ctx context.Context, c *Cluster, through string) error {
		host := c.Client().net
		conns := &http.Transport{DisableKeepAlives: true,
			DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) { return host.Dial(ctx, addr) }}
		req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+through+":"+grpcPort+"/v1/acquire",
			strings.NewReader(`{"name": "job", "owner": "waiter", "timeout": "1h", "wait": "1h"}`))
		if err != nil {
			return err
		}
		req.Header.Set("Content-Type", "application/json")
		if token != "" {
			req.Header.Set("Authorization", "Bearer "+string(token))
		}
		resp, err := conns.RoundTrip(req)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		if resp.StatusCode != http.StatusOK {
			return errors.New(resp.Status)
		}
		return nil
	}
}

// forwardedQueue is a held lock whose waiters are all connected to one follower.
type forwardedQueue struct {
	t        *testing.T
	leader   *cluster.Node // the holder
	follower string
	results  chan error // one for each waiter
}

func runForwardedQueue(t *testing.T, withAccess bool, wait waitPath, waiters int, test func(*Cluster, forwardedQueue)) {
	var opts Options
	if withAccess {
		file := filepath.Join(t.TempDir(), "access.yaml")
		rules := fmt.Sprintf("identities: [{name: waiter, tokens: [%q]}]\nrules: [{who: [waiter], names: [job], rights: [read, acquire]}]\n", waiterToken.Hash())
		if err := os.WriteFile(file, []byte(rules), 0o600); err != nil {
			t.Fatal(err)
		}
		opts.Tune = func(cfg *cluster.Config) {
			cfg.AccessFile = file
			cfg.InsecureTokens = true
		}
	}
	Run(t, opts, func(t *testing.T, c *Cluster) {
		q := forwardedQueue{t: t, leader: c.Leader(), follower: c.Follower().ID(), results: make(chan error, waiters)}
		if _, err := q.leader.Acquire(t.Context(), "job", "holder", time.Hour); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		defer func() {
			c.Heal()
			cancel()
			wg.Wait()
			<-time.After(5 * time.Second) // the follower's HTTP handlers cancel their attempts at the leader
		}()
		for range waiters {
			wg.Go(func() { q.results <- wait(ctx, c, q.follower) })
		}
		<-time.After(2 * time.Second)
		if info := q.get(); info.Waiting != waiters {
			t.Fatalf("%d waiters are queued, want %d", info.Waiting, waiters)
		}
		test(c, q)
	})
}

func (q forwardedQueue) get() sema.Info {
	info, err := q.leader.Get(q.t.Context(), "job")
	if err != nil && !errors.Is(err, sema.ErrNotFound) {
		q.t.Fatal(err)
	}
	return info
}

func (q forwardedQueue) release() {
	if err := q.leader.Release(q.t.Context(), "job"); err != nil {
		q.t.Fatal(err)
	}
}

// ownerBehindSilentFollower releases a lock whose three waiters are behind an isolated follower, and
// returns its owner one linger period later.
func ownerBehindSilentFollower(t *testing.T, withAccess bool, wait waitPath) (owner string) {
	runForwardedQueue(t, withAccess, wait, 3, func(c *Cluster, q forwardedQueue) {
		c.Isolate(q.follower)
		<-time.After(time.Second)
		q.release()
		<-time.After(cluster.DefaultWaiterLinger + 500*time.Millisecond)
		owner = q.get().Owner
	})
	return owner
}

func TestGrantBehindSilentFollowerIsRevoked(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	for _, path := range waitPaths {
		t.Run(path.name, func(t *testing.T) {
			if owner := ownerBehindSilentFollower(t, path.access, path.wait); owner != "" {
				t.Errorf("the lock is held by %q, want it free", owner)
			}
		})
	}
}

// The lock is released either before or after the leader notices the silence. In the first case the
// grant is in flight for longer than the linger period, and must not be revoked.
func TestGrantReachesWaiterWhenFollowerRecovers(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	t.Parallel()
	for _, tc := range []struct {
		name                    string
		untilRelease, untilHeal time.Duration
	}{
		{"withheld", time.Second, time.Second},
		{"sent", 0, 2 * cluster.DefaultWaiterLinger},
	} {
		for _, path := range waitPaths {
			t.Run(tc.name+"/"+path.name, func(t *testing.T) {
				if path.name != "shared stream" && path.name != "HTTP" {
					testutil.Long(t)
				}
				runForwardedQueue(t, path.access, path.wait, 1, func(c *Cluster, q forwardedQueue) {
					c.Isolate(q.follower)
					<-time.After(tc.untilRelease)
					q.release()
					granted := q.get()
					<-time.After(tc.untilHeal)
					c.Heal()
					if err := <-q.results; err != nil {
						q.t.Fatalf("the wait failed: %v", err)
					}
					<-time.After(2 * cluster.DefaultWaiterLinger)
					if info := q.get(); info.Owner != "waiter" || info.Token != granted.Token {
						q.t.Errorf("the lock is held by %q with token %d, want the waiter with token %d", info.Owner, info.Token, granted.Token)
					}
				})
			})
		}
	}
}
