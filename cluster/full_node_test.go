package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/client/session"
	"github.com/semanode/sema/internal/server/access"
	"github.com/semanode/sema/internal/server/dispatch"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
)

const (
	textKey     = `"attempt": "key"`
	numberedKey = `"client": "c", "attempt": "1", "lowestOpen": 1`

	// A node with smallMemory accepts smallWaits new HTTP waits, and a quarter more that may already be queued.
	smallWaits  = 16
	smallMemory = 5*smallWaits*(dispatch.ExclusiveWaitBytes+dispatch.ForwardedBytes) + 100
)

// httpAcquire returns the status of an acquire, or zero if the caller disconnects first, which it does after patience.
func (h *harness) httpAcquire(n *cluster.Node, token access.Token, patience time.Duration, fields string) int {
	ctx, cancel := context.WithTimeout(h.t.Context(), patience)
	defer cancel()
	resp, err := h.httpRequest(ctx, token, n, "POST", "/v1/acquire", "{"+fields+"}")
	if err != nil {
		if ctx.Err() == nil {
			h.t.Error(err)
		}
		return 0
	}
	defer resp.Body.Close()
	return resp.StatusCode
}

// fillNode starts waits at a node until it rejects one. Retries also use up its spare memory.
func (h *harness) fillNode(n *cluster.Node, retries bool) {
	acquire(h.t, h.leader(), "crowd", "holder", time.Hour)
	for i := range 2 * smallWaits {
		go h.httpAcquire(n, "", time.Hour,
			fmt.Sprintf(`"name": "crowd", "wait": "1h", "client": "crowd", "attempt": "%d", "lowestOpen": 1, "retry": %t`, i+1, retries))
		time.Sleep(10 * time.Millisecond)
	}
	c := h.clientAt(n, "", true) // for the remainder, which is too small for an HTTP wait
	for range 4 {
		go func() { _, _ = c.Lock(h.t.Context(), "crowd", client.LockOptions{}) }() // ends with the test
		time.Sleep(10 * time.Millisecond)
	}
}

// atEachRole runs a test with a small leader and with a small follower. Lock "a" is held with the owner "me", so that
// a read cannot show whether a waiter with that owner was granted it.
func atEachRole(t *testing.T, name string, test func(t *testing.T, h *harness, n *cluster.Node)) {
	for role, pick := range map[string]func(*harness) *cluster.Node{"leader": (*harness).leader, "follower": (*harness).follower} {
		runSimulated(t, name+" at "+role, func(t *testing.T) {
			h, _ := startWithMemory(t, 3, smallMemory)
			acquire(t, h.leader(), "a", "me", time.Hour)
			test(t, h, pick(h))
		})
	}
}

func wantOwnersQueued(t *testing.T, h *harness, want ...string) {
	t.Helper()
	if got := queueOf(t, h.leader(), "a"); !slices.Equal(got, want) {
		t.Fatalf("got the queue %q, want %q", got, want)
	}
}

// continuedWaits are the ways to wait with a series of requests, and the status of each request.
var continuedWaits = map[string]struct {
	fields string
	status int
}{
	"text":     {`"name": "a", "owner": "me", "wait": "1h", ` + textKey, 0},
	"numbered": {`"name": "a", "owner": "me", "wait": "1s", ` + numberedKey, http.StatusConflict},
	"retry":    {`"name": "a", "owner": "me", "wait": "1s", "retry": true, ` + numberedKey, http.StatusConflict},
}

func TestFullNodeKeepsQueuedWaiter(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	for name, wait := range continuedWaits {
		atEachRole(t, name, func(t *testing.T, h *harness, n *cluster.Node) {
			for i := range 7 { // longer than a disconnected waiter is kept
				if got := h.httpAcquire(n, "", 1500*time.Millisecond, wait.fields); got != wait.status {
					t.Fatalf("request %d: got status %d, want %d", i, got, wait.status)
				}
				if i == 0 {
					go h.httpAcquire(n, "", time.Hour, `"name": "a", "owner": "second", "wait": "1h"`)
					h.fillNode(n, false)
				}
			}
			for _, key := range []string{``, `, "attempt": "new"`, `, "client": "new", "attempt": "1", "lowestOpen": 1`} {
				if got := h.httpAcquire(n, "", time.Minute, `"name": "a", "wait": "1s"`+key); got != http.StatusTooManyRequests {
					t.Errorf("new waiter%s: got status %d, want 429", key, got)
				}
			}
			wantOwnersQueued(t, h, "me", "second")
		})
	}
}

func TestNodeWithoutSpareMemorySendsWaiterElsewhere(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	for name, wait := range continuedWaits {
		atEachRole(t, name, func(t *testing.T, h *harness, n *cluster.Node) {
			h.httpAcquire(n, "", 1500*time.Millisecond, wait.fields)
			go h.httpAcquire(n, "", time.Hour, `"name": "a", "owner": "second", "wait": "1h"`)
			h.fillNode(n, true)
			if got := h.httpAcquire(n, "", 100*time.Millisecond, wait.fields); got != http.StatusGatewayTimeout {
				t.Fatalf("got status %d, want 504 at once", got)
			}
			for _, other := range h.nodes {
				for i := 0; i < 3 && other != n; i++ {
					if got := h.httpAcquire(other, "", 1500*time.Millisecond, wait.fields); got != wait.status {
						t.Fatalf("at another node: got status %d, want %d", got, wait.status)
					}
				}
			}
			wantOwnersQueued(t, h, "me", "second")
		})
	}
}

// A proxy repeats a request without marking it as a retry.
func TestFullNodeAcceptsCopyOfQueuedGRPCWait(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	atEachRole(t, "unary", func(t *testing.T, h *harness, n *cluster.Node) {
		api := semav1.NewSemaClient(h.dialGRPC(n))
		join := func(id sema.ClientID) error {
			ctx, disconnect := context.WithCancel(t.Context())
			defer disconnect()
			stream, err := api.Wait(ctx, &semav1.WaitRequest{Name: "a", Owner: "me", Timeout: durationpb.New(time.Hour),
				Attempt: &semav1.Attempt{Client: id[:], Seq: 1, LowestOpen: 1}})
			if err == nil {
				_, err = stream.Recv()
			}
			return wire.ErrorFromStatus(err)
		}
		id := session.NewClientID()
		testutil.Must(t, join(id))
		h.fillNode(n, false)
		if err := join(session.NewClientID()); !errors.Is(err, sema.ErrFull) {
			t.Errorf("new waiter: got %v, want ErrFull", err)
		}
		testutil.Must(t, join(id))
		wantOwnersQueued(t, h, "me")
	})
}

// After a 429, a caller abandons its key. The lock or queue position of that key would then block other clients.
func TestIdentityLimitsDoNotRejectAttemptThatTookEffect(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	for _, limit := range []string{"requests-per-second: 1", "clients: 2", "holds: 2"} {
		runSimulated(t, limit, func(t *testing.T) {
			file := writeAccessFile(t, `
identities:
  - {name: worker, tokens: ["`+worker.Hash().String()+`"], limits: {`+limit+`}}
rules:
  - {who: [worker], names: [""], rights: [acquire]}
`)
			h := startHarness(t, 3, func(c *cluster.Config) {
				c.AccessFile = file
				c.WaiterLinger = time.Hour
			})
			sent := 0
			exhaust := func(n *cluster.Node) {
				for range 20 {
					sent++
					go h.httpAcquire(n, worker, time.Minute, fmt.Sprintf(`"name": "other/%d", "attempt": "key"`, sent))
				}
				time.Sleep(100 * time.Millisecond)
			}
			for _, n := range []*cluster.Node{h.leader(), h.follower()} {
				for _, r := range []struct {
					fields string
					want   int
				}{{textKey, http.StatusOK}, {`"wait": "1s", ` + numberedKey, http.StatusConflict}} {
					if time.Sleep(10 * time.Second); !n.IsLeader() {
						exhaust(n)
					}
					if got := h.httpAcquire(n, worker, time.Minute, `"name": "a", "timeout": "1h", `+r.fields); got != r.want {
						t.Errorf("%s at %s: got status %d, want %d", r.fields, n.ID(), got, r.want)
					}
				}
			}
			exhaust(h.leader())
			if got := h.httpAcquire(h.leader(), worker, time.Minute, `"name": "b", `+textKey); got != http.StatusTooManyRequests {
				t.Errorf("new attempt: got status %d, want 429", got)
			}
		})
	}
}
