package main

import (
	"net"
	"path/filepath"
	"strings"
	"testing"

	"github.com/semanode/sema/cmd/semanode/internal/cli"
	"github.com/semanode/sema/internal/network/loopback"
	"github.com/semanode/sema/internal/testutil"
)

// A node keeps running after the reader of its log has exited.
func TestServeRunsWithBrokenStderr(t *testing.T) {
	t.Parallel()
	p := prepare(t, nil, nil, serveArgs(t)...)
	p.cmd.Stderr = brokenPipe(t)
	p.begin()
	p.waitForStdout("is ready")
	p.stop()
}

// A command group without a subcommand is a usage error, not a request for help.
func TestCommandGroupsRequireSubcommand(t *testing.T) {
	t.Parallel()
	for _, cmd := range cli.NewRoot("semanode").Commands() {
		if cmd.HasSubCommands() {
			for _, args := range [][]string{{cmd.Name()}, {cmd.Name(), "nonesuch", "x"}} {
				runInProcess(t, nil, args...).mustFail(t, exitUsage)
			}
		}
	}
}

// config check detects missing files, invalid ports and misspelled variables.
func TestConfigCheckValidatesFilesPortsAndVariables(t *testing.T) {
	base := []string{"config", "check", "--id", "n1", "--data-dir", "d", "--raft-addr", "127.0.0.1:1", "--grpc-addr", "127.0.0.1:2", "--peers", "n1=127.0.0.1:1"}
	for _, more := range [][]string{{"--tls-cert", "/nowhere.pem", "--tls-key", "/nowhere-key.pem"}, {"--access-file", "/nowhere.yaml"},
		{"--metrics-addr", "127.0.0.1:seven"}, {"--metrics-addr", "127.0.0.1:99999"}, {"--pprof-addr", "127.0.0.1:x"}} {
		runInProcess(t, nil, append(base[:len(base):len(base)], more...)...).mustFail(t, exitUsage)
	}
	t.Setenv("SEMANODE_ELECTON_TIMEOUT", "1s")
	if r := runInProcess(t, nil, base...); r.code != exitOK || !strings.Contains(r.stderr, "SEMANODE_ELECTION_TIMEOUT") {
		t.Errorf("with a misspelled variable: %+v", r)
	}
}

// Variables for other commands neither prevent a backup nor change its source.
func TestSnapshotSaveIgnoresUnrelatedVariables(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	dir := t.TempDir()
	file := filepath.Join(dir, "x")
	r := runInProcess(t, map[string]string{"SEMANODE_ENDPOINTS": loopback.FreeAddr()}, "snapshot", "save", file, "--data-dir", filepath.Join(dir, "n"))
	if text := r.mustFail(t, exitFailed); strings.Contains(text, "--data-dir cannot be combined") {
		t.Errorf("unexpected output: %s", text)
	}
	lis, err := net.Listen("tcp", "127.0.0.1:0") // accepts connections but never responds
	must(t, err)
	defer lis.Close()
	r = runInProcess(t, map[string]string{"SEMANODE_DATA_DIR": filepath.Join(dir, "n")}, "snapshot", "save", file, "--rpc-timeout", "100ms", "--endpoints", lis.Addr().String())
	if text := r.mustFail(t, exitFailed); strings.Contains(text, dir+"/n") {
		t.Errorf("unexpected output: %s", text)
	}
	expectContains(t, runInProcess(t, nil, "snapshot", "save", file, "--data-dir", dir, "--endpoints", "a:1").mustFail(t, exitUsage), "--data-dir cannot be combined")
}

// Until its peers are running, the first node logs which ones it is waiting for, without noise from
// Raft.
func TestServeLogsMissingInitialMembers(t *testing.T) {
	t.Parallel()
	c := newNodes(t, 3, "--log-level", "info", "--election-timeout", "100ms") // several election attempts per second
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
