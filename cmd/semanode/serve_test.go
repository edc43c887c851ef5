package main

import (
	"bytes"
	"context"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/semanode/sema/internal/testutil"
)

// A node that cannot start reports the cause in one line and changes no files.
func TestServeStartupErrorsChangeNoFiles(t *testing.T) {
	t.Parallel()
	dir := stoppedNodeDir(t)
	const peers = "n1=127.0.0.1:7001"
	serve := func(dataDir string, more ...string) []string {
		return append([]string{"serve", "--id", "n1", "--data-dir", dataDir, "--raft-addr", "127.0.0.1:0", "--grpc-addr", "127.0.0.1:0", "--peers", peers, "--log-level", "warn"}, more...)
	}
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { taken.Close() })

	for _, tc := range []struct {
		name   string
		damage func(t *testing.T, dir string)
		args   []string // additional flags, which override earlier ones
		want   []string
	}{
		{"raft address in use", nil, []string{"--raft-addr", taken.Addr().String()}, []string{"raft address", taken.Addr().String(), "address already in use"}},
		{"grpc address in use", nil, []string{"--grpc-addr", taken.Addr().String()}, []string{"grpc address", taken.Addr().String(), "address already in use"}},
		{"another node's directory", nil, []string{"--id", "n2", "--peers", "n2=127.0.0.1:7001"}, []string{`belongs to node "n1"`, `"n2"`}},
		{"another cluster's name", nil, []string{"--cluster-name", "other"}, []string{"belongs to the cluster", `"other"`, `start with --cluster-name ""`}},
		{"another cluster's peers", nil, []string{"--peers", peers + ",n2=127.0.0.1:7002"}, []string{"with the initial members " + peers, "add nodes with --join", "use another directory only if"}},
		{"directory without node.json", func(t *testing.T, dir string) {
			must(t, os.Remove(filepath.Join(dir, "node.json")))
		}, nil, []string{"does not belong to a node"}},
		{"corrupt node.json", damageFiles("node.json", func(data []byte) []byte { return data[:len(data)/2] }), nil, []string{"node.json is damaged"}},
		{"corrupt snapshot", damageFiles("snapshots/*/state.bin", flip), nil, []string{"snapshot ", "damaged"}},
		{"short snapshot", damageFiles("snapshots/*/state.bin", func(data []byte) []byte { return data[:len(data)-1] }), nil, []string{"snapshot ", "damaged"}},
		{"corrupt snapshot metadata", damageFiles("snapshots/*/meta.json", func([]byte) []byte { return []byte("{") }), nil, []string{"snapshot ", "meta.json is damaged"}},
		{"corrupt log", damageFiles("wal/*.wal", func(data []byte) []byte {
			data[300] ^= 1
			return data
		}), nil, []string{"the log", ".wal is damaged after byte", "if this is the only node, restore a backup"}},
		{"truncated log", damageFiles("wal/*.wal", func(data []byte) []byte { return data[:4096] }), nil, []string{"the log", ".wal is truncated"}},
		{"lost segment", func(t *testing.T, dir string) {
			must(t, os.RemoveAll(filepath.Join(dir, "wal")))
		}, nil, []string{"the log", ".wal is missing"}},
		{"corrupt raft.db", damageFiles("raft.db", func(data []byte) []byte {
			copy(data[2*os.Getpagesize():], bytes.Repeat([]byte{0xff}, len(data)))
			return data
		}), nil, []string{"log", "raft.db"}},
		{"raft.db is not a database", damageFiles("raft.db", func(data []byte) []byte { return bytes.Repeat([]byte("sema"), len(data)/4) }), nil, []string{"cannot open the log", "raft.db: "}},
		{"truncated raft.db", damageFiles("raft.db", func(data []byte) []byte { return data[:3*os.Getpagesize()] }), nil, []string{"log", "raft.db"}},
		{"lost log", func(t *testing.T, dir string) {
			must(t, os.Remove(filepath.Join(dir, "raft.db")))
			must(t, os.RemoveAll(filepath.Join(dir, "snapshots")))
		}, nil, []string{"has lost its log"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			copied := filepath.Join(dataDir(t), "n1")
			must(t, os.CopyFS(copied, os.DirFS(dir)))
			if tc.damage != nil {
				tc.damage(t, copied)
			}
			before := contents(t, copied)
			r := semanode(t, serve(copied, tc.args...)...)
			expectContains(t, r.mustFail(t, exitFailed), tc.want...)
			expectUnchanged(t, before, contents(t, copied))
		})
	}

	t.Run("unwritable directory", func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "file")
		must(t, os.WriteFile(file, nil, 0o600))
		expectContains(t, semanode(t, serve(filepath.Join(file, "n1"))...).mustFail(t, exitFailed), "data directory", file, "not a directory")
	})
	t.Run("directory in use", func(t *testing.T) {
		p := start(t, serve(dir)...)
		p.waitForStdout("is ready")
		expectContains(t, semanode(t, serve(dir)...).mustFail(t, exitFailed), "in use by another process")
		p.signal(syscall.SIGTERM) // a killed node would leave its socket, which CopyFS cannot copy
		p.result()
	})
}

// damageFiles returns a function that rewrites the files that match pattern in a data directory.
func damageFiles(pattern string, replace func([]byte) []byte) func(t *testing.T, dir string) {
	return func(t *testing.T, dir string) {
		t.Helper()
		found, err := filepath.Glob(filepath.Join(dir, pattern))
		if err != nil || len(found) == 0 {
			t.Fatalf("no %s: %v", pattern, err)
		}
		for _, path := range found {
			data, err := os.ReadFile(path)
			must(t, err)
			must(t, os.WriteFile(path, replace(data), 0o600))
		}
	}
}

// flip inverts one bit in the middle.
func flip(data []byte) []byte {
	data[len(data)/2] ^= 1
	return data
}

// A single node prints one line, stops on SIGTERM and SIGINT, and restarts without --peers.
func TestServeSingleNodeStopsAndRestarts(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 1)
	if out := c.processes[0].stdout.String(); out != "node n1 is ready: clients at "+c.grpc[0]+", nodes at "+c.raft[0]+"\n" {
		t.Errorf("unexpected output %q", out)
	}
	sh := shell{t, c.endpoints()}
	_, mine := sh.json("acquire", "a", "--timeout", "1h")
	c.processes[0].signal(syscall.SIGTERM)
	if r := c.processes[0].result(); r.code != exitOK || r.portableStderr() != "" {
		t.Errorf("after SIGTERM: %+v", r)
	}

	again := start(t, "serve", "--id", "n1", "--data-dir", filepath.Join(c.dir, "n1"), "--raft-addr", c.raft[0], "--grpc-addr", c.grpc[0],
		"--log-format", "json", "--log-level", "info")
	again.waitForStdout("is ready")
	if _, held := sh.json("get", "a"); held["holderToken"] != mine["token"] {
		t.Errorf("lock %v is %v after the restart", mine, held)
	}
	again.signal(syscall.SIGINT)
	r := again.result()
	if r.code != exitOK {
		t.Errorf("after SIGINT: %+v", r)
	}
	for line := range strings.Lines(r.stderr) {
		expectContains(t, line, `"@level":"`, `"@timestamp":"`)
	}
	expectContains(t, r.stderr, `"@message":"stopping"`)
}

// A second signal exits immediately instead of waiting for a graceful shutdown.
func TestServeExitsOnSecondSignal(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 3)
	leader := c.leader(c.client())
	for i, p := range c.processes { // makes the leadership transfer block
		if i != leader {
			p.signal(sigStop)
		}
	}
	p := c.processes[leader]
	p.signal(sigStop) // so that both signals arrive together
	p.signal(syscall.SIGTERM)
	p.signal(syscall.SIGINT)
	p.signal(sigCont)
	if r := p.result(); r.code != exitFailed {
		t.Errorf("after two signals: %+v", r)
	}
}

// A node without a quorum is not ready, but it responds to status requests and can be stopped.
func TestServeWithoutQuorum(t *testing.T) {
	t.Parallel()
	c := newNodes(t, 2)
	c.start(0)
	cl := c.client()
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	defer cancel()
	if _, err := cl.Status(ctx); err != nil { // waits until the node responds
		t.Fatal(err)
	}
	r := semanode(t, "status", "--endpoints", c.endpoints())
	expectContains(t, r.withoutWarnings().mustFail(t, exitFailed), "no queried node belongs to a cluster")
	expectContains(t, r.stderr, "queried "+c.grpc[0]+"\n", "cannot query "+c.grpc[1])
	expectContains(t, r.stdout, "\nn1  ", "\nn2  unreachable")
	expectTimeout(t, []string{"get", "a", "--endpoints", c.endpoints()}, "no leader", c.grpc[0], c.grpc[1])
	c.processes[0].signal(syscall.SIGTERM)
	if r := c.processes[0].result(); r.code != exitOK || r.stdout != "" {
		t.Errorf("without a leader: %+v", r)
	}
}

// Until its peers are running, the first node logs which ones it is waiting for, without noise from
// Raft.
func TestServeLogsMissingInitialMembers(t *testing.T) {
	t.Parallel()
	c := newNodes(t, 3, "--log-level", "info", "--election-timeout", "100ms") // several election attempts per second
	if runtime.GOOS != "linux" {
		c.more = []string{"--log-level", "info"} // on a slow disk, such short elections would never succeed
	}
	c.start(0)
	first := c.processes[0]
	first.waitForStderr("waiting to join the cluster")
	expectContains(t, first.stderr.String(), "the node at "+c.raft[1]+" is unreachable", "bootstrapping requires all initial members", c.peers())
	c.start(1)
	first.waitForStderr("the node at " + c.raft[2] + " is unreachable")
	if text := first.stderr.String(); strings.Contains(text, "[ERROR]") || strings.Contains(text, "starting election") {
		t.Errorf("unexpected errors or elections in the log:\n%s", text)
	}
	c.start(2)
	first.waitForStdout("is ready")
}
