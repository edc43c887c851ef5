package cluster_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/server/host"
	"github.com/semanode/sema/internal/testutil"
)

func TestOpenHonorsContextOnStalledDisk(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		unblock := make(chan struct{})
		defer close(unblock)
		stop := errors.New("canceled by the test")
		ctx, cancel := context.WithCancelCause(context.Background())
		time.AfterFunc(time.Hour, func() { cancel(stop) })
		began := time.Now()
		_, err := cluster.Open(ctx, cluster.Config{ID: "n1", RaftAddr: "127.0.0.1:0", Peers: []cluster.Peer{{ID: "n1", Addr: "127.0.0.1:1"}},
			Host: host.Host{OpenDisk: func() (host.Disk, error) { <-unblock; return nil, errors.New("too late") }}})
		if !errors.Is(err, stop) || !strings.Contains(err.Error(), "disk is not responding") {
			t.Errorf("got %v, want the context's cause and a hint about the disk", err)
		}
		if took := time.Since(began); took > time.Hour+5*time.Second {
			t.Errorf("Open returned after %v, want within 5s of the cancellation", took)
		}
	})
}

// expectTimeout checks that wait times out with an error that contains reason.
func expectTimeout(t *testing.T, reason string, wait func(context.Context) error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	if err := wait(ctx); !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), reason) {
		t.Errorf("got %v, want a timeout with the reason %q", err, reason)
	}
}

const notReadyWarning = "[WARN]  n1: timed out waiting for the node to become ready"

// expectNotReady checks that WaitReady returns the context's own error, and has logged reason by then.
func expectNotReady(t *testing.T, h *harness, reason string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	earlier := len(h.logs.String())
	if err := h.nodes["n1"].WaitReady(ctx); err != context.DeadlineExceeded {
		t.Errorf("got %v, want context.DeadlineExceeded itself", err)
	}
	_, rest, _ := strings.Cut(h.logs.String()[earlier:], notReadyWarning)
	if fields, _, _ := strings.Cut(rest, "\n"); !strings.Contains(fields, reason) {
		t.Errorf("the warning has the fields %q, want the reason %q", fields, reason)
	}
}

func TestWaitReadyReturnsContextErrorAndLogsReason(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := newHarness(t, 2, nil)
		n1 := h.start("n1")
		canceled, cancel := context.WithCancel(t.Context())
		cancel()
		if err := n1.WaitReady(canceled); err != context.Canceled {
			t.Errorf("got %v, want context.Canceled itself", err)
		}
		if strings.Contains(h.logs.String(), notReadyWarning) {
			t.Error("a cancellation was logged as a timeout")
		}
		expectNotReady(t, h, "is unreachable")

		h.start("n2")
		testutil.Must(t, n1.WaitReady(t.Context()))
		h.kill("n2")
		testutil.Until(t, "n1 is not ready", func() bool { return len(n1.Unready()) > 0 })
		expectNotReady(t, h, "no leader")
	})
}

func TestJoiningOpenTimeoutIncludesLastReason(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := newHarness(t, 2, nil)
		addr := h.start("n1").RaftAdvertise()
		cfg := h.newConfig("n3")
		cfg.RaftAddr = h.freeAddr()
		cfg.Join = []string{addr}
		open := func(ctx context.Context) error {
			_, err := cluster.Open(ctx, cfg)
			return err
		}
		expectTimeout(t, addr+" is not a member of a cluster yet", open)
		h.kill("n1")
		expectTimeout(t, addr+" is unreachable", open)
	})
}
