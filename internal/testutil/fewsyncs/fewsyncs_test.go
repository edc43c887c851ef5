package fewsyncs

import (
	"testing"

	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/server/host"
	"github.com/semanode/sema/internal/testutil"
)

// Apply does nothing on Linux, so only this test notices there if a field is renamed.
func TestDatabaseOfNodeStopsSyncing(t *testing.T) {
	testutil.Slow(t)
	cfg := cluster.Config{ID: "n1", DataDir: t.TempDir(), RaftAddr: "127.0.0.1:0", LogStore: cluster.BoltDB,
		Peers: []cluster.Peer{{ID: "n1", Addr: "127.0.0.1:7001"}}}
	var before, after bool
	cfg.Host.WrapDisk = func(disk host.Disk) host.Disk {
		before = database(disk).NoSync
		after = database(stopSyncing(disk)).NoSync
		return disk
	}
	node, err := cluster.Open(t.Context(), cfg)
	testutil.Must(t, err)
	testutil.Must(t, node.Close())
	if before || !after {
		t.Errorf("NoSync changed from %v to %v, want from false to true", before, after)
	}
}
