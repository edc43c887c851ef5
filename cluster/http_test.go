package cluster_test

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/server/access"
	"github.com/semanode/sema/internal/testutil"
)

// httpRequest sends a request to a node, with token unless it is empty. Canceling ctx closes the connection.
func (h *harness) httpRequest(ctx context.Context, token access.Token, n *cluster.Node, method, path, body string) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, method, "http://"+n.GRPCAddr()+path, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+string(token))
	}
	rt := &http.Transport{DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) { return h.network.Dial(ctx, addr) }}
	h.t.Cleanup(rt.CloseIdleConnections)
	return rt.RoundTrip(req)
}

// All HTTP requests of an identity share a few client IDs, so they stay within a small client quota.
func TestHTTPRequestsShareClientIDs(t *testing.T) {
	simulate(t, func(t *testing.T) {
		file := writeAccessFile(t, `
identities:
  - {name: worker, tokens: ["`+worker.Hash().String()+`"], limits: {clients: 2}}
rules:
  - {who: [worker], names: [""], rights: [acquire]}
`)
		h := startHarness(t, 1, func(c *cluster.Config) { c.AccessFile = file })
		n := h.leader()
		for i := range 5 {
			for _, options := range []string{"", `, "wait": "1m"`} {
				resp, err := h.httpRequest(t.Context(), worker, n, "POST", "/v1/acquire", fmt.Sprintf(`{"name": "jobs/%d%d"%s}`, i, len(options), options))
				if err != nil {
					t.Fatal(err)
				}
				var got struct{ Owner string }
				if err := json.NewDecoder(resp.Body).Decode(&got); err != nil || resp.StatusCode != http.StatusOK || got.Owner != "worker" {
					t.Errorf("acquire %d %q: %s, %+v, %v", i, options, resp.Status, got, err)
				}
				_ = resp.Body.Close()
			}
		}
	})
}

// Client libraries split a long wait into short requests in order to detect a node that hangs. The
// waiter must keep its queue position between them.
func TestHTTPNumberedAttemptKeepsQueuePosition(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 3, func(c *cluster.Config) { c.WaiterLinger = time.Hour })
		acquire(t, h.leader(), "a", "holder", time.Hour)
		number := 0
		for range 2 { // long enough that early waiters would be removed if their position were not kept
			for _, n := range h.nodes {
				number++
				body := fmt.Sprintf(`{"name": "a", "wait": "100ms", "client": "random", "attempt": "%d", "lowestOpen": 1}`, number)
				resp, err := h.httpRequest(t.Context(), "", n, "POST", "/v1/acquire", body)
				if err != nil {
					t.Fatal(err)
				}
				_ = resp.Body.Close()
				if status := resp.StatusCode; status != http.StatusConflict {
					t.Errorf("attempt %d: got status %d, want 409", number, status)
				}
			}
		}
		if queue := queueOf(t, h.leader(), "a"); len(queue) != number {
			t.Errorf("got queue %v, want %d waiters", queue, number)
		}
	})
}

// An HTTP waiter that disconnects leaves the queue immediately, unless it has an idempotency key. With
// one, a retry returns the lock that was granted meanwhile.
func TestHTTPDisconnectRemovesWaiterWithoutAttempt(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 1, func(c *cluster.Config) { c.WaiterLinger = time.Hour })
		n := h.leader()
		acquire(t, n, "a", "holder", time.Hour)
		enqueue := func(body string) (disconnect func()) {
			ctx, cancel := context.WithCancel(t.Context())
			ended := make(chan error, 1)
			go func() {
				_, err := h.httpRequest(ctx, "", n, "POST", "/v1/acquire", body)
				ended <- err
			}()
			testutil.Eventually(t, "the waiter is queued", func() error {
				if queue := queueOf(t, n, "a"); len(queue) != 1 {
					return fmt.Errorf("the queue is %v", queue)
				}
				return nil
			})
			return func() {
				cancel()
				if err := <-ended; !errors.Is(err, context.Canceled) {
					t.Errorf("wait: got %v, want context.Canceled", err)
				}
			}
		}
		enqueue(`{"name": "a", "wait": "1h"}`)()
		testutil.Eventually(t, "the queue is empty", func() error {
			if queue := queueOf(t, n, "a"); len(queue) != 0 {
				return fmt.Errorf("the queue is %v", queue)
			}
			return nil
		})
		const again = `{"name": "a", "owner": "again", "wait": "1h", "attempt": "x"}`
		enqueue(again)()
		if err := n.Release(t.Context(), "a"); err != nil {
			t.Fatal(err)
		}
		resp, err := h.httpRequest(t.Context(), "", n, "POST", "/v1/acquire", again)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		if info, err := n.Get(t.Context(), "a"); resp.StatusCode != http.StatusOK || err != nil || info.Owner != "again" {
			t.Errorf("retry: got %s and holder %+v, %v, want the earlier grant", resp.Status, info, err)
		}
	})
}

// An HTTP watch starts with the current state and ends when the node closes.
func TestHTTPWatchStreamsChanges(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 1, nil)
		n := h.leader()
		acquire(t, n, "a", "first", time.Hour)
		resp, err := h.httpRequest(t.Context(), "", n, "GET", "/v1/watch", "")
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		stream := bufio.NewScanner(resp.Body)
		next := func() (change struct {
			Restart, Synced bool
			Semaphores      []struct{ Name string }
		}) {
			for stream.Scan() {
				if data, ok := strings.CutPrefix(stream.Text(), "data: "); ok {
					if err := json.Unmarshal([]byte(data), &change); err != nil {
						t.Errorf("%q: %v", data, err)
					}
					break
				}
			}
			return change
		}
		if c := next(); !c.Restart || !c.Synced || len(c.Semaphores) != 1 {
			t.Errorf("first event: got %+v, want the initial state", c)
		}
		acquire(t, n, "b", "second", time.Hour)
		if c := next(); c.Restart || len(c.Semaphores) != 1 || c.Semaphores[0].Name != "b" {
			t.Errorf("second event: got %+v, want lock b", c)
		}
		h.close(n.ID())
		for stream.Scan() { // until the node ends the stream
		}
	})
}

// A request that reclaims an expired lock uses two attempts, and its copies must follow it to the second.
func TestHTTPRepeatedAcquireAfterReclaimReturnsTheGrant(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	for kind, options := range map[string]string{
		"exclusive":               `"name": "a"`,
		"permits":                 `"name": "a", "permits": 2`,
		"multi-lock, first name":  `"name": "a", "also": [{"name": "b"}]`,
		"multi-lock, second name": `"name": "b", "also": [{"name": "a"}]`,
	} {
		runSimulated(t, kind, func(t *testing.T) {
			h, _ := startWithMemory(t, 3, 100_000)
			h.awaitCurrentLevel()
			post := func(n *cluster.Node, wait string) (token string) {
				t.Helper()
				resp, err := h.httpRequest(t.Context(), "", n, "POST", "/v1/acquire",
					fmt.Sprintf(`{%s, "owner": "next", "timeout": "1h", "attempt": "key", "wait": %q}`, options, wait))
				if err != nil {
					t.Fatal(err)
				}
				defer resp.Body.Close()
				var got struct{ Status, Token string }
				if err := json.NewDecoder(resp.Body).Decode(&got); err != nil || resp.StatusCode != http.StatusOK {
					t.Fatalf("with a wait of %s: got %s, %+v, %v, want a grant", wait, resp.Status, got, err)
				}
				return got.Token
			}
			mustHold(t, h.leader(), "a", time.Second)
			time.Sleep(2 * time.Second)
			token := post(h.leader(), "0s")
			repeat := func() {
				t.Helper()
				for _, n := range h.nodes {
					for _, wait := range []string{"0s", "1s"} {
						if again := post(n, wait); again != token {
							t.Errorf("a copy got token %s, want %s", again, token)
						}
					}
				}
			}
			repeat()
			fillCluster(t, h.leader(), "filler/")
			repeat()
		})
	}
}
