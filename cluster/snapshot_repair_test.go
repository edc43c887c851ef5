package cluster_test

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/server/host"
	"github.com/semanode/sema/internal/testutil"
)

const snapshotRepairLog = "cannot read the snapshot that a follower needs"

// snapshotsOnRequest keeps a node from taking snapshots by itself, and makes it keep few entries after each.
func snapshotsOnRequest(cfg *cluster.Config) {
	cfg.SnapshotThreshold = 1 << 40
	cfg.TrailingLogs = 5
}

// compactAfterWrites writes some entries, and compacts the logs of the running nodes.
func (h *harness) compactAfterWrites() {
	h.t.Helper()
	h.writeEntries(20)
	for _, n := range h.nodes {
		testutil.Must(h.t, n.TakeSnapshot())
	}
}

func TestLeaderReplacesUnreadableSnapshot(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	for name, damage := range map[string]func(older, latest string) error{
		"all deleted":       func(older, latest string) error { return errors.Join(os.RemoveAll(older), os.RemoveAll(latest)) },
		"directory deleted": func(_, latest string) error { return os.RemoveAll(filepath.Dir(latest)) },
		"latest deleted":    func(_, latest string) error { return os.RemoveAll(latest) },
		"damaged state":     func(_, latest string) error { return os.Truncate(filepath.Join(latest, "state.bin"), 3) },
		"damaged metadata":  func(_, latest string) error { return os.Truncate(filepath.Join(latest, "meta.json"), 3) },
		"intact":            nil,
	} {
		runSimulated(t, name, func(t *testing.T) {
			h := startDiskHarness(t, 3, snapshotsOnRequest)
			held := acquire(t, h.leader(), "held", "alice", time.Hour)
			lagging := h.follower().ID()
			h.close(lagging)
			h.compactAfterWrites()
			older := map[string]string{}
			for id := range h.nodes {
				older[id] = h.latestSnapshotDir(id)
			}
			h.compactAfterWrites()
			if damage != nil {
				for id := range h.nodes {
					testutil.Must(t, damage(older[id], h.latestSnapshotDir(id)))
				}
			}
			leader := h.leader()
			testutil.Must(t, h.start(lagging).WaitReady(testContext(t)))
			if replaced := strings.Contains(h.logs.String(), snapshotRepairLog); replaced != (damage != nil) {
				t.Errorf("the leader replaced its snapshot: %v, want %v", replaced, damage != nil)
			}

			// Both nodes can restart from the new snapshot.
			for _, id := range []string{leader.ID(), lagging} {
				h.close(id)
				testutil.Must(t, h.start(id).WaitReady(testContext(t)))
			}
			if got := acquire(t, h.client(), "held", "bob", time.Minute); got.Token != held.Token {
				t.Errorf("the lock was lost: %+v", got)
			}
		})
	}
}

func (h *harness) latestSnapshotDir(id string) string {
	h.t.Helper()
	dirs, err := filepath.Glob(filepath.Join(h.cfgs[id].DataDir, "snapshots", "*-"+h.nodes[id].LastSnapshot()+"-*"))
	if err != nil || len(dirs) != 1 {
		h.t.Fatalf("found the snapshots %v with error %v, want one", dirs, err)
	}
	return dirs[0]
}

// unreadableSnapshots is a disk that damages every snapshot.
type unreadableSnapshots struct{ host.Disk }

func (unreadableSnapshots) Open(string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	return nil, nil, errors.New("CRC mismatch")
}

func TestLeaderReplacesSnapshotOnceInFiveMinutes(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 3, func(cfg *cluster.Config) {
			snapshotsOnRequest(cfg)
			wrapDisk(cfg, func(d host.Disk) host.Disk { return unreadableSnapshots{d} })
		})
		lagging := h.follower().ID()
		h.close(lagging)
		h.compactAfterWrites()
		h.start(lagging)
		h.awaitLog(snapshotRepairLog)
		expectReplacements := func(want int) {
			t.Helper()
			if got := strings.Count(h.logs.String(), snapshotRepairLog); got != want {
				t.Fatalf("got %d replacements, want %d", got, want)
			}
		}
		time.Sleep(5*time.Minute - time.Second)
		expectReplacements(1)
		time.Sleep(30 * time.Second)
		expectReplacements(2)
	})
}
