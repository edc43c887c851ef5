// Package platformtest runs a node on the real disk. CI also runs it on Windows and macOS, and under Wine, so it uses
// nothing that only Linux has.
package platformtest

import (
	"context"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/lib/network/loopback"
	"github.com/semanode/sema/internal/lib/system/osfile"
	"github.com/semanode/sema/internal/testutil"
)

// A node replaces snapshots and log segments, restarts from them, and leaves no file open.
func TestLockSurvivesCompactionAndRestart(t *testing.T) {
	testutil.Slow(t)
	for _, store := range []cluster.LogStore{cluster.WAL, cluster.BoltDB} {
		t.Run(string(store), func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
			defer cancel()
			addr := loopback.FreeAddr()
			cfg := cluster.Config{ID: "n1", DataDir: t.TempDir(), RaftAddr: addr, Peers: []cluster.Peer{{ID: "n1", Addr: addr}},
				LogStore: store, LogSegmentSize: 64 << 10, SnapshotInterval: 10 * time.Millisecond, SnapshotThreshold: 8, TrailingLogs: 4}
			t.Cleanup(func() { testutil.Must(t, osfile.RemoveAll(cfg.DataDir)) })

			node := open(ctx, t, cfg)
			held, err := node.Acquire(ctx, "printer", "alice", time.Hour)
			testutil.Must(t, err)
			writeUntilReplaced(ctx, t, node, filepath.Join(cfg.DataDir, "snapshots", "*[0-9]"))
			if store == cluster.WAL {
				writeUntilReplaced(ctx, t, node, filepath.Join(cfg.DataDir, "wal", "*.wal"))
			}
			testutil.Must(t, node.Close())

			node = open(ctx, t, cfg)
			if got, err := node.Get(ctx, "printer"); err != nil || got.Token != held.Token {
				t.Errorf("after the restart: got %+v, %v, want the token %d", got, err, held.Token)
			}
		})
	}
}

func open(ctx context.Context, t *testing.T, cfg cluster.Config) *cluster.Node {
	t.Helper()
	node, err := cluster.Open(ctx, cfg)
	testutil.Must(t, err)
	t.Cleanup(func() { testutil.Must(t, node.Close()) })
	testutil.Must(t, node.WaitLeader(ctx))
	return node
}

// writeUntilReplaced acquires and releases a lock until the first file that matches pattern has been removed.
func writeUntilReplaced(ctx context.Context, t *testing.T, node *cluster.Node, pattern string) {
	t.Helper()
	name := strings.Repeat("n", 250) // fills a segment sooner
	first := ""
	for {
		files, err := filepath.Glob(pattern)
		testutil.Must(t, err)
		if first == "" && len(files) > 0 {
			first = files[0]
		}
		if first != "" && !slices.Contains(files, first) {
			return
		}
		if _, err = node.Acquire(ctx, name, "bob", time.Hour); err == nil {
			err = node.Release(ctx, name)
		}
		if err != nil {
			t.Fatalf("waiting for the removal of %q: %v", first, err)
		}
	}
}
