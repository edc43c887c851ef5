package cluster_test

import (
	"fmt"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/testutil"
)

func expectHistory(t *testing.T, n *cluster.Node, records int, gaps string) {
	t.Helper()
	h, err := localClient(t, n).History(testContext(t), sema.HistoryQuery{})
	var reasons []string
	for _, g := range h.Coverage.Gaps {
		reasons = append(reasons, g.Reason)
	}
	if err != nil || len(h.Records) != records || strings.Join(reasons, ",") != gaps {
		t.Fatalf("got %+v, gaps %v, error %v; want %d records and gaps %q", h.Records, reasons, err, records, gaps)
	}
}

func lockOnce(t *testing.T, n *cluster.Node) {
	t.Helper()
	acquire(t, n, "job", "alice", time.Minute)
	if err := n.Release(testContext(t), "job"); err != nil {
		t.Fatal(err)
	}
}

func TestHistorySurvivesKillAfterSnapshot(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := startDiskHarness(t, 1, func(c *cluster.Config) {
			c.SnapshotThreshold = 1
			c.SnapshotInterval = time.Second
		})
		lockOnce(t, h.leader())
		time.Sleep(3 * time.Second)
		h.awaitLog("snapshot taken")
		lockOnce(t, h.leader())
		h.kill("n1")
		h.start("n1")
		expectHistory(t, h.leader(), 2, "")

		h.restartWith("n1", func(c *cluster.Config) { c.NoHistory = true })
		lockOnce(t, h.leader())
		time.Sleep(3 * time.Second)
		expectHistory(t, h.leader(), 0, "disabled")
		h.restartWith("n1", func(c *cluster.Config) { c.NoHistory = false })
		expectHistory(t, h.leader(), 2, "disabled")
	})
}

func TestHistoryIsDeletedBeforeDiskIsFull(t *testing.T) {
	simulate(t, func(t *testing.T) {
		var free atomic.Uint64
		free.Store(1 << 29)
		h := startDiskHarness(t, 1, func(c *cluster.Config) {
			c.Host.DiskRoom = func() (uint64, uint64) { return free.Load(), 1 << 30 }
		})
		lockOnce(t, h.leader())
		time.Sleep(61 * time.Second)
		stored := func() int {
			names, _ := filepath.Glob(filepath.Join(h.cfgs["n1"].DataDir, "history", "quiet-*"))
			return len(names)
		}
		if stored() != 1 {
			t.Fatalf("%d history files", stored())
		}
		_, needed := h.leader().DiskRoom()
		free.Store(needed * 3 / 2)
		time.Sleep(time.Second)
		if stored() != 0 || strings.Contains(h.logs.String(), "nearly full") {
			t.Fatalf("%d history files remain, or the disk is full", stored())
		}
		expectHistory(t, h.leader(), 0, "disk")
	})
}

func TestFullHistoryWarnsUntilItsSizeIsRaised(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		const warning = "the history is full"
		h := startDiskHarness(t, 1, func(c *cluster.Config) { c.HistorySize = 1_000_000 })
		n := h.leader()
		lockAccounts := func(rounds int) {
			for i := range 100 * rounds {
				name := fmt.Sprint("account/", i%100)
				acquire(t, n, name, strings.Repeat("x", sema.MaxOwnerBytes), time.Minute)
				testutil.Must(t, n.Release(testContext(t), name))
			}
			time.Sleep(61 * time.Second) // until the records are written
		}
		lockAccounts(5)
		if got := statusWarnings(t, n); got != "" {
			t.Errorf("nothing was deleted, but the status has the warnings %q", got)
		}

		lockAccounts(40)
		if got := statusWarnings(t, n); !strings.Contains(got, warning) {
			t.Errorf("the status has the warnings %q, want %q", got, warning)
		}
		h.awaitLog(warning)

		h.restartWith("n1", func(c *cluster.Config) { c.HistorySize = 2_000_000 })
		if got := statusWarnings(t, h.leader()); got != "" {
			t.Errorf("the size was raised, but the status has the warnings %q", got)
		}
	})
}

func TestLeaderLogsExpiries(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 3, nil)
		n := h.leader()
		lines := func() int { return strings.Count(h.logs.String(), "lock expired") }
		info := acquire(t, n, "abandoned", "alice", time.Second)
		h.awaitLog(fmt.Sprintf("lock expired: name=abandoned owner=alice token=%d", info.Token))
		acquire(t, n, "wanted", "alice", time.Second)
		for _, name := range []string{"wanted", "abandoned"} {
			if _, err := localClient(t, n).AcquireWait(testContext(t), name, "bob", time.Hour, nil); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(10 * time.Second)
		if lines() != 2 {
			t.Errorf("%d lines for 2 expiries", lines())
		}
		for i := range 50 {
			acquire(t, n, fmt.Sprint("many/", i), "alice", time.Second)
		}
		time.Sleep(10 * time.Second)
		if lines() < 22 || lines() > 30 {
			t.Errorf("%d lines for 52 expiries, want a burst of 20", lines())
		}
	})
}
