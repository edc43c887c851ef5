package servecmd

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"runtime"
	"testing"
	"time"
	"weak"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/cmd/semanode/internal/daemon"
	"github.com/semanode/sema/internal/lib/network/loopback"
	"github.com/semanode/sema/internal/testutil"
)

// runUntilQuarantined runs a copy of a running node, and returns the error with which it stops.
func runUntilQuarantined(t *testing.T, state *nodeState, metrics prometheus.Registerer) error {
	t.Helper()
	testutil.Slow(t)
	open := func(cfg cluster.Config) *cluster.Node {
		node, err := cluster.Open(t.Context(), cfg)
		testutil.Must(t, err)
		t.Cleanup(node.Kill)
		return node
	}
	addr := loopback.FreeAddr()
	original := cluster.Config{ID: "n1", DataDir: t.TempDir(), RaftAddr: addr, Peers: []cluster.Peer{{ID: "n1", Addr: addr}},
		LogSegmentSize: 256 << 10, WatchdogTimeout: testutil.Timeout}
	first := open(original)
	testutil.Must(t, first.WaitReady(t.Context()))
	testutil.Must(t, first.Close())

	copied := original
	copied.Logger = hclog.NewNullLogger()
	copied.GRPCAddr = loopback.FreeAddr()
	copied.DataDir = t.TempDir()
	copied.RaftAddr = loopback.FreeAddr()
	copied.ElectionTimeout = time.Minute // gives the original the most time to respond on a busy machine
	testutil.Must(t, os.CopyFS(copied.DataDir, os.DirFS(original.DataDir)))
	open(original)
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	defer cancel()
	err := runNode(ctx, copied, state, &daemon.DebugServers{Metrics: metrics}, io.Discard)
	if !errors.Is(err, cluster.ErrQuarantined) {
		t.Fatalf("the copy stopped with %v", err)
	}
	return err
}

// A liveness probe must not fail between the quarantine and the end of the node's shutdown.
func TestLivenessDuringShutdownAfterQuarantine(t *testing.T) {
	t.Parallel()
	for wait, want := range map[bool]int{true: http.StatusOK, false: http.StatusServiceUnavailable} {
		state := &nodeState{waitOnQuarantine: wait}
		_ = runUntilQuarantined(t, state, nil)
		got := httptest.NewRecorder()
		state.handler(prometheus.NewRegistry()).ServeHTTP(got, httptest.NewRequest(http.MethodGet, "/livez", nil))
		if got.Code != want {
			t.Errorf("with wait set to %v, /livez returned %d, want %d", wait, got.Code, want)
		}
	}
}

// "snapshot save" runs in the same container, and needs the memory that the node's state took.
func TestQuarantinedNodeIsFreed(t *testing.T) {
	t.Parallel()
	state := &nodeState{waitOnQuarantine: true}
	metrics := prometheus.NewRegistry()
	cause := runUntilQuarantined(t, state, metrics)
	node := weak.Make(state.node())
	state.setQuarantine(cause)
	testutil.Until(t, "the node is garbage collected", func() bool {
		runtime.GC()
		return node.Value() == nil
	})
	runtime.KeepAlive(state)
	runtime.KeepAlive(metrics)
}
