package cluster_test

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/server/backup"
	"github.com/semanode/sema/internal/testutil"
)

// After two of three disks are lost, a backup of the remaining directory contains every acknowledged
// lock and can be restored to a new cluster. Taking it does not modify the directory.
func TestSaveDirectoryBacksUpStoppedNode(t *testing.T) {
	testutil.SkipRace(t)
	t.Parallel()
	for _, snapshots := range []bool{false, true} {
		runSimulated(t, fmt.Sprintf("snapshots=%v", snapshots), func(t *testing.T) {
			h := startDiskHarness(t, 3, func(c *cluster.Config) {
				if snapshots {
					c.SnapshotInterval = 20 * time.Millisecond
					c.SnapshotThreshold = 16
					c.TrailingLogs = 4
				}
			})
			leader := h.leader()
			held := map[string]uint64{}
			for i := range 40 {
				name := fmt.Sprintf("job/%d", i)
				held[name] = acquire(t, leader, name, "alice", time.Hour).Token
				if i%3 == 0 {
					if err := leader.Release(t.Context(), name); err != nil {
						t.Fatal(err)
					}
					delete(held, name)
				}
			}
			dir := h.cfgs[leader.ID()].DataDir
			if err := cluster.SaveDirectory(t.Context(), dir, io.Discard, nil); err == nil || !strings.Contains(err.Error(), "in use by another process") {
				t.Errorf("directory of a running node: got %v, want an error that it is in use", err)
			}
			if snapshots {
				testutil.Until(t, "a snapshot was taken", func() bool { return leader.LastSnapshot() != "0" })
			}
			for id := range h.nodes {
				h.kill(id)
			}
			before := listFilesWithTimes(t, dir)
			var file bytes.Buffer
			if err := cluster.SaveDirectory(t.Context(), dir, &file, nil); err != nil {
				t.Fatal(err)
			}
			if after := listFilesWithTimes(t, dir); after != before {
				t.Errorf("the directory changed from\n%sto\n%s", before, after)
			}
			_, s := loadBackup(t, file.Bytes())
			if s.Header.Source != backup.Directory || s.Header.NodeID != leader.ID() || len(s.Header.Members) != 3 || s.Header.Facts.Index == 0 || s.Header.Facts.Term == 0 {
				t.Errorf("wrong header: %+v", s.Header)
			}
			restoredAt := microsNow()
			fresh, _ := h.restoreAll(file.Bytes(), nil)
			for id := range fresh.cfgs {
				fresh.start(id)
			}
			leader = fresh.leader()
			c := localClient(t, leader)
			page, err := c.List(t.Context(), sema.ListRequest{Limit: sema.MaxPageSize})
			if err != nil || len(page.Infos) != len(held) {
				t.Fatalf("got %d of %d locks, %v", len(page.Infos), len(held), err)
			}
			var highest uint64
			for _, info := range page.Infos {
				highest = max(highest, info.Token)
				if held[info.Name] != info.Token {
					t.Errorf("%s: got token %d, want %d", info.Name, info.Token, held[info.Name])
				}
			}
			if next := acquire(t, leader, "next", "bob", time.Hour); next.Token <= max(highest, restoredAt) {
				t.Errorf("got token %d, want more than %d and the clock, %d", next.Token, highest, restoredAt)
			}
		})
	}
	if err := cluster.SaveDirectory(t.Context(), t.TempDir(), io.Discard, nil); err == nil || !strings.Contains(err.Error(), "not a node's data directory") {
		t.Errorf("empty directory: got %v, want an error that it is not a data directory", err)
	}
}

// listFilesWithTimes returns the paths, sizes and modification times of all files under dir.
func listFilesWithTimes(t testing.TB, dir string) string {
	t.Helper()
	var all strings.Builder
	err := filepath.WalkDir(dir, func(path string, e os.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := e.Info()
		if err == nil && !e.IsDir() {
			fmt.Fprintf(&all, "%s %d %v\n", path, info.Size(), info.ModTime())
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return all.String()
}
