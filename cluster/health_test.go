package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
)

// probe sends a GET request to a handler.
func probe(h http.Handler, path string) (code int, body string) {
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
	return w.Code, w.Body.String()
}

// awaitProbe waits until the response has the given status code and contains the given text.
func awaitProbe(t *testing.T, h http.Handler, path string, code int, words string) {
	t.Helper()
	testutil.Eventually(t, fmt.Sprintf("%s returns %d with %q", path, code, words), func() error {
		if got, body := probe(h, path); got != code || !strings.Contains(body, words) {
			return fmt.Errorf("%d, %q", got, body)
		}
		return nil
	})
}

func TestReadinessRequiresQuorum(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 3, nil)
		survivor := h.nodes["n1"]
		health := survivor.HealthHandler()
		awaitProbe(t, health, "/readyz", 200, "ok\n")
		testutil.Eventually(t, "n1 is a follower or the leader", func() error { // A candidate may have a leader's name, and Raft would not clear it when that leader dies.
			st, err := survivor.Backend().Status(t.Context(), wire.StatusRequest{NodeOnly: true})
			if err == nil && st.Nodes[0].State == "candidate" {
				err = errors.New("n1 is a candidate")
			}
			return err
		})
		h.kill("n2")
		h.kill("n3")
		awaitProbe(t, health, "/readyz", 503, "leader: no leader: check")
		awaitProbe(t, health, "/readyz?verbose", 503, "[+] disk\n")
		awaitProbe(t, health, "/livez", 200, "ok\n")
		h.start("n2")
		awaitProbe(t, health, "/readyz", 200, "ok\n")
		if err := survivor.Close(); err != nil {
			t.Fatal(err)
		}
		awaitProbe(t, health, "/readyz", 503, "running: the node is shutting down")
		awaitProbe(t, health, "/livez", 200, "ok") // a planned shutdown is not a failure
		delete(h.nodes, "n1")
	})
}

// A restarted node is not ready until it has applied everything that was committed while it was down,
// even if its own log ends much earlier.
func TestNotReadyUntilCaughtUp(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 3, func(cfg *cluster.Config) {
			// Catch up from the log, not from a snapshot.
			cfg.TrailingLogs = 100_000
			cfg.SnapshotThreshold = 1 << 40
		})
		behind := h.follower().ID()
		h.kill(behind)
		h.writeEntries(11_000)
		missed := h.leader().LastIndex()
		n := h.start(behind)
		if len(n.Unready()) == 0 {
			t.Error("the node is ready before it has heard from the leader")
		}
		ctx := testContext(t)
		waited := make(chan error, 1)
		go func() { waited <- n.WaitReady(ctx) }()
		testutil.Eventually(t, "the node is ready", func() error {
			unready := n.Unready()
			if at := n.AppliedIndex(); len(unready) == 0 && at < missed {
				t.Fatalf("the node is ready at index %d, but the commit index is %d", at, missed)
			}
			if len(unready) > 0 {
				return fmt.Errorf("%q", unready)
			}
			return nil
		})
		if err := <-waited; err != nil {
			t.Error(err)
		}
	})
}

// A node with a stalled disk reports that it is not ready long before the watchdog fires, and recovers
// if the disk does. After the watchdog fires, the liveness check fails too.
func TestNotReadyWhileDiskStalls(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 1, func(cfg *cluster.Config) { cfg.WatchdogTimeout = 5 * time.Second })
		n := h.nodes["n1"]
		health := n.HealthHandler()
		stall := func() (resume func()) {
			resume = h.disks["n1"].stall()
			go func() { // returns at the latest when the node shuts down
				_, _ = n.Acquire(context.Background(), fmt.Sprint("a", time.Now().UnixNano()), "owner", time.Minute)
			}()
			awaitProbe(t, health, "/readyz", 503, "disk: stalled")
			return resume
		}
		resume := stall()
		awaitProbe(t, health, "/livez", 200, "ok\n")
		resume()
		awaitProbe(t, health, "/readyz", 200, "ok\n")
		for _, line := range []string{"disk is slow", "slow disk operation finished"} {
			h.awaitLog(line)
		}
		resume = stall()
		time.Sleep(29 * 5 * time.Second) // a cluster of one waits for 30 timeouts
		awaitProbe(t, health, "/livez", 503, "disk stalled")
		resume()
		<-n.Done()
		delete(h.nodes, "n1")
	})
}

// Until the node is open, the handler reports it as live but not ready. Only GET is allowed.
func TestHealthHandlerBeforeOpen(t *testing.T) {
	t.Parallel()
	handler := cluster.NewHTTPHandler(func() *cluster.Node { return nil }, prometheus.NewRegistry())
	awaitProbe(t, handler, "/livez", 200, "ok")
	awaitProbe(t, handler, "/readyz", 503, "opening: the node is starting")
	awaitProbe(t, handler, "/metrics", 200, "")
	awaitProbe(t, handler, "/nothing", 404, "")
	w := httptest.NewRecorder()
	handler.ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/readyz", nil))
	if w.Code != http.StatusMethodNotAllowed {
		t.Errorf("POST: %d", w.Code)
	}
}

// A rolling deployment stops the next node as soon as this one is ready, so this one must be a voter by then.
func TestNotReadyUntilVoter(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := newUniformHarness(t, "n4")
		h.start("n1")
		awaitProbe(t, h.nodes["n1"].HealthHandler(), "/readyz", 503, "voter: not a member yet: a new cluster needs")
		h.startUniform(h.hasLeader, "n2", "n3")
		h.awaitVoters("n1", "n2", "n3")

		h.loseDisk("n1")
		n := h.start("n1")
		awaitProbe(t, n.HealthHandler(), "/readyz", 503, "voter: not a member yet: if this node lost its disk")
		if err := localClient(t, h.leader()).RemoveNode(testContext(t), "n1", false); err != nil {
			t.Fatal(err)
		}
		if err := n.WaitReady(testContext(t)); err != nil {
			t.Fatal(err)
		}
		if voters := h.voters(); !slices.Contains(voters, "n1") {
			t.Errorf("n1 is ready, but the voters are %v", voters)
		}
	})
}
