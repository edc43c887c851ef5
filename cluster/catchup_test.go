package cluster_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
)

// A follower's process is killed and misses entries that the other nodes then compact away. After a
// restart it must install a snapshot. This test uses real sockets and files.
func TestLaggingFollowerInstallsSnapshot(t *testing.T) {
	t.Parallel()
	const missed = 1000
	h := newRealHarness(t, 3, func(c *cluster.Config) {
		c.SnapshotInterval = 50 * time.Millisecond
		c.SnapshotThreshold = 200
		c.TrailingLogs = 100
	})
	here := h.start("n1")
	h.start("n2")
	process := h.startProcess("n3")
	testutil.Until(t, "n1 has a leader", func() bool { return here.Leader().ID != "" })
	h.sigkill(process)
	h.leader()

	first := here.AppliedIndex()
	h.writeEntries(missed)
	testutil.Eventually(t, "both nodes have applied and compacted the entries", func() error {
		for id, n := range h.nodes {
			if begins := n.FirstIndex(); begins <= first || n.AppliedIndex() < first+missed {
				return fmt.Errorf("%s: applied index %d, snapshot index %s, first index %d", id, n.AppliedIndex(), n.LastSnapshot(), begins)
			}
		}
		return nil
	})

	process = h.startProcess("n3")
	h.awaitProcessCaughtUp("n3")
	h.awaitLog("Installed remote snapshot")

	// The follower's log now begins after the snapshot. It must also be able to restart from that
	// state.
	h.writeEntries(100)
	h.awaitProcessCaughtUp("n3")
	h.sigkill(process)
	h.startProcess("n3")
	h.awaitProcessCaughtUp("n3")
}

// awaitProcessCaughtUp waits until a node, which may be a child process, reaches n1's current applied
// index.
func (h *harness) awaitProcessCaughtUp(id string) {
	h.t.Helper()
	here := h.nodes["n1"]
	want := here.AppliedIndex()
	testutil.Eventually(h.t, id+" has caught up", func() error {
		st, err := here.Backend().Status(context.Background(), wire.StatusRequest{})
		if err != nil {
			return err
		}
		for _, n := range st.Nodes {
			if n.ID == id && n.AppliedIndex < want {
				return fmt.Errorf("applied index %d, want %d %s", n.AppliedIndex, want, n.Err)
			}
		}
		return nil
	})
}

// writeEntries commits at least n entries. It uses many goroutines so that Raft batches the disk
// writes.
func (h *harness) writeEntries(n int) {
	h.t.Helper()
	const writers = 250
	var wg sync.WaitGroup
	var written atomic.Int64
	for w := range writers {
		c := fsm.Command{Kind: fsm.Acquire, Name: fmt.Sprintf("missed/%03d", w), Owner: "bob", Timeout: time.Hour}
		wg.Go(func() {
			for written.Load() < int64(n) {
				leader := h.leading()
				if leader == nil {
					<-time.After(10 * time.Millisecond)
					continue
				}
				batch := fsm.Batch{Stamp: fsm.Stamp{Term: leader.Term(), Clock: leader.Clock()}, Commands: []fsm.Command{c}}
				if err := leader.ApplyEntry(batch).Error(); err == nil { // An error means that the leader is changing.
					written.Add(1)
				}
			}
		})
	}
	wg.Wait()
}
