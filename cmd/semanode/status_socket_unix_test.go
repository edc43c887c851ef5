//go:build unix

package main

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/lib/network/loopback"
	"github.com/semanode/sema/internal/server/nodesocket"
	"github.com/semanode/sema/internal/testutil"
)

// "semanode status --data-dir" reaches the local node through its Unix socket, although the client port
// requires certificates. It distinguishes a node that is starting, unresponsive or not running.
func TestStatusUsesSocketInDataDir(t *testing.T) {
	t.Parallel()
	files := t.TempDir()
	for _, args := range [][]string{{"ca"}, {"node", "n1", "--host", "127.0.0.1"}} {
		runInProcess(t, nil, append(append([]string{"cert"}, args...), "--dir", files)...).mustSucceed(t)
	}
	file := func(name string) string { return filepath.Join(files, name) }
	dir := filepath.Join(dataDir(t), "n1")
	if runtime.GOOS == "linux" { // only Linux can use a directory whose path is too long for a socket
		dir = filepath.Join(dir, strings.Repeat("long/", 25))
	}
	addr := loopback.FreeAddr()
	other := loopback.FreeAddr()
	serve := []string{"serve", "--id", "n1", "--data-dir", dir, "--raft-addr", addr, "--grpc-addr", "127.0.0.1:0",
		"--tls-cert", file("n1.pem"), "--tls-key", file("n1-key.pem"), "--tls-client-ca", file("ca.pem")}
	status := func(more ...string) result {
		return semanode(t, append([]string{"status", "--data-dir", dir, "--rpc-timeout", "1m"}, more...)...)
	}
	expectContains(t, status().mustFail(t, exitFailed), "no node is running in "+dir)

	joining := start(t, append(serve, "--join", other)...) // nothing listens there, so the node keeps trying
	testutil.Until(t, "status reports that the node is starting", func() bool {
		r := status()
		return r.code == exitFailed && strings.Contains(r.stderr, "the node is starting")
	})
	joining.kill()
	expectContains(t, status().mustFail(t, exitFailed), "no node is running in "+dir)

	p := start(t, append(serve, "--peers", "n1="+addr)...) // replaces the stale socket of the killed node
	p.waitForStdout("is ready")
	expectContains(t, status("--ready").mustSucceed(t), "n1", "leader", addr)
	second := semanode(t, append(serve, "--raft-addr", other, "--log-level", "off")...)
	expectContains(t, second.mustFail(t, exitFailed), "is in use by another process")
	status("--ready").mustSucceed(t)

	mine := map[string]string{"SEMANODE_DATA_DIR": dir}
	elsewhere := map[string]string{"SEMANODE_DATA_DIR": dir, endpointsEnv: other}
	with := func(env map[string]string, args ...string) result {
		return runInProcess(t, env, append([]string{"status", "--rpc-timeout", "1m"}, args...)...)
	}
	expectContains(t, with(mine).mustSucceed(t), "n1")
	expectContains(t, with(elsewhere, "--rpc-timeout", "200ms").mustFail(t, exitFailed), other)
	expectContains(t, with(mine, "--endpoints", other, "--rpc-timeout", "200ms").mustFail(t, exitFailed), other)
	with(elsewhere, "--data-dir", dir).mustSucceed(t)
	with(elsewhere, "--ready").mustSucceed(t)

	testutil.Until(t, "status reports that the node is not responding", func() bool { // SIGSTOP is repeated because another test may resume the process group
		p.signal(syscall.SIGSTOP)
		r := status("--rpc-timeout", "200ms")
		return r.code == exitFailed && strings.Contains(r.stderr, "is not responding")
	})
	p.signal(syscall.SIGCONT)
	testutil.Until(t, "the node responds again", func() bool { return status().code == exitOK })
	p.stop()
	if _, err := os.Lstat(filepath.Join(dir, nodesocket.Name)); !os.IsNotExist(err) {
		t.Errorf("the socket was not removed: %v", err)
	}
	expectContains(t, status().mustFail(t, exitFailed), "no node is running in "+dir)
	expectContains(t, with(elsewhere, "--ready").mustFail(t, exitFailed), "no node is running in "+dir) // no fallback to --endpoints
}

// A node that cannot create its status socket logs one warning and keeps running.
func TestServeRunsWithoutStatusSocket(t *testing.T) {
	t.Parallel()
	dir := dataDir(t)
	addr := loopback.FreeAddr()
	p := start(t, "serve", "--id", "n1", "--data-dir", dir, "--raft-addr", addr, "--grpc-addr", "127.0.0.1:0", "--peers", "n1="+addr)
	p.waitForStdout("is ready")
	p.signal(syscall.SIGTERM)
	p.result()
	must(t, os.WriteFile(filepath.Join(dir, nodesocket.Name), []byte("mine"), 0o600))
	p = start(t, "serve", "--id", "n1", "--data-dir", dir, "--raft-addr", addr, "--grpc-addr", "127.0.0.1:0")
	p.waitForStdout("is ready")
	p.signal(syscall.SIGTERM)
	if r := p.result(); r.code != exitOK || strings.Count(r.stderr, "cannot create the status socket") != 1 {
		t.Errorf("unexpected result: %+v", r)
	}
	if text, err := os.ReadFile(filepath.Join(dir, nodesocket.Name)); string(text) != "mine" {
		t.Errorf("the file in the socket's place was replaced: %v", err)
	}
}

func TestStatusReportsDirectoryOfEmbeddedNodeAsInUse(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	dir := dataDir(t)
	addr := loopback.FreeAddr()
	node, err := cluster.Open(testContext(t), cluster.Config{ID: "n1", DataDir: dir, RaftAddr: addr,
		Peers: []cluster.Peer{{ID: "n1", Addr: addr}}, LogSegmentSize: 256 << 10})
	must(t, err)
	defer node.Close()
	status := func() string {
		return runInProcess(t, nil, "status", "--data-dir", dir, "--rpc-timeout", "1m").mustFail(t, exitFailed)
	}
	expectContains(t, status(), dir+" is in use", "Config.GRPCAddr", "--endpoints")
	must(t, node.Close())
	expectContains(t, status(), "no node is running in "+dir)
}
