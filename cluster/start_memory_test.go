package cluster_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/testutil"
)

// A node whose state does not fit in its memory fails with an error that gives the required amount,
// whether the state is in a snapshot or in the log. It starts with more memory.
func TestStartFailsIfStateExceedsMemory(t *testing.T) {
	t.Parallel()
	for _, saved := range []bool{true, false} {
		runSimulated(t, fmt.Sprintf("snapshot=%v", saved), func(t *testing.T) {
			h := startDiskHarness(t, 1, func(c *cluster.Config) {
				c.LogStore = cheapStore
				c.SnapshotThreshold = 1 << 40
				if saved {
					c.SnapshotInterval = 20 * time.Millisecond
					c.SnapshotThreshold = 10
				}
			})
			n := h.leader()
			for i := range 200 {
				acquire(t, n, fmt.Sprint("job/", i), strings.Repeat("o", 200), time.Hour)
			}
			if saved {
				testutil.Eventually(t, "a snapshot includes the locks", func() error {
					if last := n.LastSnapshot(); len(last) < 3 {
						acquire(t, n, fmt.Sprint("more/", time.Now().UnixNano()), "o", time.Hour)
						return fmt.Errorf("the snapshot ends at entry %s", last)
					}
					return nil
				})
			}
			h.close("n1")
			enough := h.cfgs["n1"]
			little := enough
			little.Host.Memory = func() uint64 { return 40_000 }
			started, err := cluster.Open(t.Context(), little)
			if err == nil { // The log is applied only after the election, so the node fails then.
				<-started.Done()
				if err = started.Err(); !errors.Is(started.Close(), nil) {
					t.Error("Close failed")
				}
			}
			_, isLimitError := errors.AsType[*fsm.MemoryLimitError](err)
			hasFix := isLimitError && strings.Contains(err.Error(), "not enough memory: the state needs ") &&
				strings.Contains(err.Error(), "max-memory")
			if !hasFix || strings.Contains(err.Error(), "damaged") {
				t.Fatalf("got %v, want a MemoryLimitError with the fix", err)
			}
			t.Log(err)
			h.start("n1")
			acquire(t, h.leader(), "job", "owner", time.Hour)
		})
	}
}
