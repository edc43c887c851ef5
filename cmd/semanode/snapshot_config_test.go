package main

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/semanode/sema/internal/lib/network/loopback"
)

func TestSnapshotRestoreReadsConfig(t *testing.T) {
	t.Parallel()
	endpoint := startEmbeddedNode(t).GRPCAddr()
	file := filepath.Join(t.TempDir(), "sema.backup")
	semanode(t, "acquire", "job", "--owner", "alice", "--ttl", "1h", "--endpoints", endpoint).mustSucceed(t)
	semanode(t, "snapshot", "save", file, "--endpoints", endpoint).mustSucceed(t)
	raft := loopback.FreeAddr()
	grpc := loopback.FreeAddr()
	text := fmt.Sprintf("id: n7\ncluster-name: blue\nlog-store: boltdb\npeers:\n  n7: %s\nraft-addr: %[1]s\ngrpc-addr: %s\n", raft, grpc)
	restore := func(t *testing.T, env map[string]string, flags ...string) result {
		return runInProcess(t, env, append([]string{"snapshot", "restore", file}, flags...)...)
	}

	t.Run("serve starts with the same file", func(t *testing.T) {
		dir := dataDir(t)
		config := configFile(t, text+"data-dir: "+dir)
		expectContains(t, restore(t, nil, "--config", config).mustSucceed(t), "n7 in "+dir, "n7="+raft)
		start(t, "serve", "--config", config).waitForStdout("is ready")
		expectContains(t, semanode(t, "get", "job", "--endpoints", grpc).mustSucceed(t), "alice")
	})
	t.Run("flags and variables override the file", func(t *testing.T) {
		dir := t.TempDir()
		env := map[string]string{"SEMANODE_CLUSTER_NAME": "green"}
		expectContains(t, restore(t, env, "--config", configFile(t, text+"data-dir: data"), "--data-dir", dir).mustSucceed(t), "n7 in "+dir, "green")
	})
	t.Run("the variable is ignored", func(t *testing.T) {
		env := map[string]string{"SEMANODE_CONFIG": configFile(t, text+"data-dir: "+t.TempDir())}
		expectContains(t, restore(t, env).mustFail(t, exitUsage), "data-dir")
	})
	t.Run("a relative directory is rejected", func(t *testing.T) {
		config := configFile(t, text+"data-dir: data")
		expectContains(t, restore(t, nil, "--config", config).mustFail(t, exitUsage), config+":8:", "absolute path")
	})
	t.Run("a joined node needs peers", func(t *testing.T) {
		config := configFile(t, "id: n7\njoin: [127.0.0.1:1]\ndata-dir: "+t.TempDir())
		expectContains(t, restore(t, nil, "--config", config).mustFail(t, exitUsage), "peers")
		restore(t, nil, "--config", config, "--peers", "n7="+raft).mustSucceed(t)
	})
	t.Run("only node settings are keys", func(t *testing.T) {
		for _, line := range []string{"drop-holds: true", "drop-prefix: j", "generation: 5", "cluster-nme: red"} {
			config := configFile(t, text+line)
			expectContains(t, restore(t, nil, "--config", config).mustFail(t, exitUsage), config+":8: unknown key")
		}
	})
}
