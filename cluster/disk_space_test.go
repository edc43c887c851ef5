package cluster_test

import (
	"fmt"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/server/host"
	"github.com/semanode/sema/internal/testutil"
)

// When its disk is nearly full, a node logs that once, compacts its log and keeps serving. It logs
// again when there is enough space.
func TestNearlyFullDiskCompactsLog(t *testing.T) {
	t.Parallel()
	for _, store := range []cluster.LogStore{cluster.WAL, cluster.BoltDB} {
		runSimulated(t, string(store), func(t *testing.T) {
			const size = 1 << 30
			var free atomic.Uint64
			free.Store(size / 2)
			h := startDiskHarness(t, 1, func(c *cluster.Config) {
				c.LogStore = store
				c.LogSegmentSize = 64 << 10
				c.SnapshotThreshold = 1 << 40
				c.Host.DiskRoom = func() (uint64, uint64) { return free.Load(), size }
			})
			n := h.leader()
			h.writeEntries(6000)
			if first := n.FirstIndex(); first != 1 || strings.Contains(h.logs.String(), "nearly full") {
				t.Fatalf("the node compacted or warned despite free space; first index %d\n%s", first, h.logs)
			}
			awaitLoggedOnce := func(text string) {
				t.Helper()
				testutil.Eventually(t, text, func() error {
					if strings.Count(h.logs.String(), text) != 1 {
						return fmt.Errorf("logged %d times, want once", strings.Count(h.logs.String(), text))
					}
					return nil
				})
			}
			acquire(t, n, "job", "owner", time.Hour)
			free.Store(100_000)
			awaitLoggedOnce("disk is nearly full")
			if free, needed := n.DiskRoom(); free != 100_000 || needed <= free {
				t.Errorf("got %d bytes free and %d needed, want a shortage", free, needed)
			}
			testutil.Eventually(t, "the log is compacted", func() error {
				if first := n.FirstIndex(); first == 1 {
					return fmt.Errorf("the first index is %d", first)
				}
				return nil
			})
			response := httptest.NewRecorder()
			n.HealthHandler().ServeHTTP(response, httptest.NewRequest("GET", "/readyz?verbose", nil))
			if response.Code != 200 || !strings.Contains(response.Body.String(), "[+] disk: nearly full: 0.1 MB free, ") {
				t.Errorf("readyz: %d %s", response.Code, response.Body)
			}
			if _, err := n.Touch(t.Context(), "job"); err != nil {
				t.Errorf("renew: %v", err)
			}
			free.Store(size)
			awaitLoggedOnce("disk has enough free space again")
		})
	}
}

// A node with a simulated disk must ignore the free space of the machine that runs the test.
func TestSimulatedDiskSpaceIsUnknown(t *testing.T) {
	simulate(t, func(t *testing.T) {
		onDisk := startDiskHarness(t, 1, func(c *cluster.Config) { c.Host.WrapDisk = nil }).leader()
		testutil.Eventually(t, "the node has measured its disk", func() error {
			if free, needed := onDisk.DiskRoom(); free == 0 || needed == 0 {
				return fmt.Errorf("%d bytes free, %d needed", free, needed)
			}
			return nil
		})
		simulated := startDiskHarness(t, 1, func(c *cluster.Config) {
			c.Host.WrapDisk = func(d host.Disk) host.Disk { return d }
		}).leader()
		if free, needed := simulated.DiskRoom(); free != 0 || needed != 0 {
			t.Errorf("%d bytes free, %d needed", free, needed)
		}
	})
}
