package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/fence"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/testutil/fairness"
)

// holderEnv makes the test binary run [holder] in the given mode. The other variables are its
// resource's URL and its TTL.
const (
	holderEnv    = "SEMA_TEST_HOLDER"
	resourceEnv  = "SEMA_TEST_RESOURCE"
	holderTTLEnv = "SEMA_TEST_TTL"

	careful  = "careful"  // checks its context before each write
	careless = "careless" // does not check it
)

// holder acquires a lock and writes to a resource on each SIGUSR1. It returns when it detects that the
// lock is lost, or when a write is rejected.
func holder() int {
	signals := make(chan os.Signal, 16)
	signal.Notify(signals, sigUser)
	c, err := client.New(client.Config{Endpoints: strings.Split(os.Getenv(endpointsEnv), ",")})
	if err != nil {
		fmt.Println(err)
		return exitFailed
	}
	defer c.Close()
	ttl, _ := time.ParseDuration(os.Getenv(holderTTLEnv))
	lock, err := c.Lock(context.Background(), os.Getenv(holderEnv), client.LockOptions{Owner: "stalled", Timeout: ttl})
	if err != nil {
		fmt.Println(err)
		return exitFailed
	}
	fmt.Println("holds")
	for range signals {
		if os.Getenv(holderEnv) == careful && lock.Context().Err() != nil {
			fmt.Println("stopped:", context.Cause(lock.Context()))
			return exitOK
		}
		response, err := write(os.Getenv(resourceEnv), lock.Token())
		if err != nil {
			fmt.Println(err)
			return exitFailed
		}
		if fmt.Println(response); response != "accepted" {
			return exitOK
		}
	}
	return exitOK
}

// write sends one write with a token, and returns the result.
func write(url string, token uint64) (response string, err error) {
	req, err := http.NewRequest(http.MethodPut, url, nil)
	if err != nil {
		return "", err
	}
	fence.SetHeader(req, token)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return "refused: " + strconv.Itoa(resp.StatusCode), nil
	}
	return "accepted", nil
}

// resource is an HTTP server that counts requests and records the tokens of accepted writes.
type resource struct {
	*httptest.Server
	mu       sync.Mutex
	requests int
	tokens   []uint64
}

func startResource(t testing.TB) *resource {
	r := new(resource)
	gate := new(fence.Gate)
	accept := gate.Wrap(http.HandlerFunc(func(_ http.ResponseWriter, req *http.Request) {
		token, _ := fence.FromContext(req.Context())
		r.mu.Lock()
		defer r.mu.Unlock()
		r.tokens = append(r.tokens, token)
	}))
	r.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		r.mu.Lock()
		r.requests++
		r.mu.Unlock()
		accept.ServeHTTP(w, req)
	}))
	t.Cleanup(r.Close)
	return r
}

// A holder's process is suspended for longer than the TTL. If it checks its context afterwards, it
// detects the loss before its next write. Otherwise the resource rejects the write, because it has seen
// the next holder's token.
func TestFencingStopsSuspendedHolder(t *testing.T) {
	t.Parallel()
	tryFastFirst(t, time.Second, 8*time.Second, func(t testing.TB, ttl time.Duration) {
		endpoint := startEmbeddedNode(t).GRPCAddr()
		c := newClient(t, endpoint)
		type stalled struct {
			*process
			to       *resource
			end      string
			requests int // expected, including the next holder's
		}
		holders := map[string]*stalled{
			careful:  {end: "stopped: " + sema.ErrLost.Error(), requests: 2},
			careless: {end: "refused: 412", requests: 3},
		}
		for how, h := range holders {
			h.to = startResource(t)
			h.process = startEnv(t, []string{holderEnv + "=" + how, resourceEnv + "=" + h.to.URL,
				holderTTLEnv + "=" + ttl.String(), endpointsEnv + "=" + endpoint})
			h.waitForStdout("holds")
			h.signal(sigUser)
			h.waitForStdout("accepted")
			h.signal(sigStop)
		}
		for how, h := range holders {
			next, err := c.Lock(testContext(t), how, client.LockOptions{Owner: "next"})
			if err != nil {
				t.Fatal(err)
			}
			defer next.Unlock(t.Context())
			if response, err := write(h.to.URL, next.Token()); response != "accepted" {
				t.Fatalf("the next holder's write: %s, %v", response, err)
			}
			h.signal(sigUser) // it writes as soon as it resumes
			h.signal(sigCont)
			h.waitForStdout(h.end)
			h.to.mu.Lock()
			defer h.to.mu.Unlock()
			if h.to.requests != h.requests {
				t.Errorf("%s holder: got %d requests, want %d", how, h.to.requests, h.requests)
			}
			if len(h.to.tokens) != 2 || !slices.IsSorted(h.to.tokens) || h.to.tokens[1] != next.Token() {
				t.Errorf("the resource accepted the tokens %v, want one older token and then %d", h.to.tokens, next.Token())
			}
		}
	})
}

// The leader is suspended, so its connections stay open. Its waiters move to another node and keep
// their queue positions, long before gRPC would detect that the connection is dead.
func TestQueueSurvivesSuspendedLeader(t *testing.T) {
	t.Parallel()
	nodes := startNodes(t, 3)
	admin := nodes.client()
	holding := nodes.client()
	lock, err := holding.Lock(testContext(t), "a", client.LockOptions{Owner: "holder"})
	if err != nil {
		t.Fatal(err)
	}
	leader := nodes.leader(admin)
	type grant struct {
		waiter int
		lock   *client.Lock
		err    error
	}
	const waiters = 5
	grants := make(chan grant, waiters)
	for w := range waiters {
		c, err := client.New(client.Config{Endpoints: []string{nodes.grpc[leader], nodes.grpc[(leader+1)%3], nodes.grpc[(leader+2)%3]}})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		queued := make(chan struct{})
		go func() {
			l, err := c.Lock(t.Context(), "a", client.LockOptions{Owner: strconv.Itoa(w), Notify: func(p sema.Place) {
				select {
				case <-queued:
				default:
					close(queued)
				}
			}})
			grants <- grant{w, l, err}
		}()
		testutil.Receive(t, "a queue position", queued)
	}
	nodes.processes[leader].signal(sigStop)
	stopped := time.Now()
	for w := range waiters {
		if err := lock.Unlock(testContext(t)); err != nil && !errors.Is(err, sema.ErrLost) {
			t.Fatal(err)
		}
		got := testutil.Receive(t, "the next grant", grants)
		if got.err != nil || got.waiter != w {
			t.Fatalf("waiter %d was granted, want %d: %v", got.waiter, w, got.err)
		}
		if w == 0 {
			const limit = 15 * time.Second // over ten times the usual delay, but less than gRPC's keepalive needs
			took := time.Since(stopped)
			if t.Logf("leader stopped to next grant: %v", took); took > limit {
				t.Errorf("the next grant took %v, want at most %v", took, limit)
			}
		}
		lock = got.lock
	}
	if err := lock.Unlock(testContext(t)); err != nil {
		t.Error(err)
	}
	nodes.processes[leader].signal(sigCont)
}

// Waiters are served in FIFO order although the leader is killed twice.
func TestQueueSurvivesTwoKilledLeaders(t *testing.T) {
	t.Parallel()
	nodes := startNodes(t, 3)
	admin := nodes.client()
	waiters := testutil.Scale(8, 64)
	all := waiters * testutil.Scale(9, 20)
	killed := 0
	taken := fairness.TakeTurns(t, nodes.client(), "a", waiters, all, func(n int) { // runs while the lock is held
		if n == all/3 || n == all*2/3 {
			leader := nodes.leader(admin)
			nodes.processes[leader].kill()
			nodes.leader(admin)
			nodes.start(leader)
			killed++
		}
	})
	if killed != 2 {
		t.Errorf("%d leaders were killed, want 2", killed)
	}
	fairness.CheckOrder(t, taken)
}
