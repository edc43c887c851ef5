package cluster_test

import (
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/server/host"
	"github.com/semanode/sema/internal/testutil"
)

// hangingSnapshots is a disk on which creating a snapshot blocks until resume is closed.
type hangingSnapshots struct {
	host.Disk
	onHang func()
	resume <-chan struct{}
}

func (d hangingSnapshots) Create(version raft.SnapshotVersion, index, term uint64, members raft.Configuration, membersIndex uint64, trans raft.Transport) (raft.SnapshotSink, error) {
	d.onHang()
	<-d.resume
	return d.Disk.Create(version, index, term, members, membersIndex, trans)
}

func TestKillReturnsWhileSnapshotInstallHangs(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		hanging := make(chan struct{})
		resume := make(chan struct{})
		h := startHarness(t, 3, func(c *cluster.Config) {
			c.SnapshotInterval = 50 * time.Millisecond
			c.SnapshotThreshold = 20
			c.TrailingLogs = 10
		})
		lagging := h.follower().ID()
		h.close(lagging)
		h.writeEntries(300)
		testutil.Eventually(t, "all nodes have compacted the missed entries", func() error {
			for id, n := range h.nodes {
				if n.FirstIndex() < 100 {
					return errors.New("still in the log of " + id)
				}
			}
			return nil
		})
		h.configure(lagging, func(cfg *cluster.Config) {
			cfg.SnapshotThreshold = 1 << 40
			wrapDisk(cfg, func(d host.Disk) host.Disk {
				return hangingSnapshots{d, sync.OnceFunc(func() { close(hanging) }), resume}
			})
		})
		n := h.start(lagging)
		delete(h.nodes, lagging)
		testutil.Receive(t, "the snapshot to arrive", hanging)
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			n.Kill()
		}()
		select {
		case <-ended:
		case <-time.After(20 * time.Second):
			t.Error("Kill did not return")
		}
		close(resume)
		<-ended
	})
}
