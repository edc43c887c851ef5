//go:build unix

package main

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/semanode/sema/internal/lib/network/loopback"
	"github.com/semanode/sema/internal/server/nodesocket"
)

const copyReason = "the data directory is quarantined: this node is a copy of a running member"

// startWithCopy starts a single node that holds the lock "kept". It also returns a node that is not started yet, and has
// a copy of the first one's directory, the same advertised address and its own ports.
func startWithCopy(t *testing.T) (original, copied *nodes) {
	t.Helper()
	original = startNodes(t, 1)
	_, err := original.client().Acquire(testContext(t), "kept", "alice", time.Hour)
	must(t, err)
	original.processes[0].stop()
	copied = newNodes(t, 1, "--peers", original.peers(), "--raft-advertise", original.raft[0],
		"--election-timeout", "1m") // gives the original the most time to respond on a busy machine
	copied.metrics = []string{loopback.FreeAddr()}
	must(t, os.CopyFS(copied.dir, os.DirFS(original.dir)))
	original.startAll()
	return original, copied
}

// fetchDebugPage returns the status code and the body of a response from a metrics port.
func fetchDebugPage(t *testing.T, addr, path string) string {
	t.Helper()
	code, body := fetch(t, "http://"+addr+path)
	return fmt.Sprint(code, " ", body)
}

func TestQuarantinedNodeExitsByDefault(t *testing.T) {
	t.Parallel()
	_, copied := startWithCopy(t)
	for _, when := range []string{"at run time", "at startup"} {
		copied.start(0)
		got := copied.processes[0].result()
		expectContains(t, got.stderr, copyReason, "Save its data")
		if got.code != 1 {
			t.Errorf("quarantine %s: got the exit code %d, want 1", when, got.code)
		}
	}
	status := semanode(t, "status", "--data-dir", filepath.Join(copied.dir, "n1"))
	expectContains(t, status.mustFail(t, 1), copyReason)
}

func TestQuarantinedNodeWaits(t *testing.T) {
	t.Parallel()
	original, copied := startWithCopy(t)
	copied.more = append(copied.more, "--on-quarantine", "wait")
	t.Run("at run time", func(t *testing.T) { expectWaitInQuarantine(t, copied) })
	original.processes[0].stop()
	t.Run("at startup", func(t *testing.T) { expectWaitInQuarantine(t, copied) })
}

// expectWaitInQuarantine starts the node, checks what it serves and what it has closed, and stops it.
func expectWaitInQuarantine(t *testing.T, c *nodes) {
	dir := filepath.Join(c.dir, "n1")
	p := start(t, append(c.args(0), c.more...)...)
	p.waitForStderr("node is quarantined and waits for an operator")

	expectContains(t, fetchDebugPage(t, c.metrics[0], "/livez"), "200 ok")
	expectContains(t, fetchDebugPage(t, c.metrics[0], "/readyz"), "503 ", copyReason)
	expectContains(t, fetchDebugPage(t, c.metrics[0], "/metrics"), "200 ", "\nsema_quarantined 1\n", "\nsema_ready 0\n",
		"\nsema_has_leader 0\n", "\nsema_raft_state{state=\"shutdown\"} 1\n", "\nsema_build_info{", "\ngo_goroutines ")
	expectContains(t, semanode(t, "status", "--data-dir", dir, "--ready").mustFail(t, 1), copyReason)

	for _, addr := range []string{c.raft[0], c.grpc[0]} {
		if conn, err := net.Dial("tcp", addr); err == nil {
			conn.Close()
			t.Errorf("%s still accepts connections", addr)
		}
	}
	socket, err := nodesocket.Listen(dir) // fails while another process has the socket and its lock on the directory
	must(t, err)
	must(t, socket.Close())

	save := semanode(t, "snapshot", "save", "-", "--data-dir", dir)
	if save.code != exitOK {
		t.Fatalf("snapshot save exited with %d: %s", save.code, save.stderr)
	}
	file := filepath.Join(t.TempDir(), "quarantined.backup")
	must(t, os.WriteFile(file, []byte(save.stdout), 0o600))
	expectContains(t, semanode(t, "snapshot", "inspect", file, "--holds").mustSucceed(t), "kept", "alice")

	if got := p.stop(); got.stdout != "" {
		t.Errorf("the node printed %q, but was never ready", got.stdout)
	}
}

// A restart can fix other failures, so they still end the process.
func TestOnQuarantineWaitIgnoresOtherFailures(t *testing.T) {
	t.Parallel()
	c := newNodes(t, 1, "--on-quarantine", "wait")
	c.metrics = []string{loopback.FreeAddr()}
	c.startAll()
	expectContains(t, fetchDebugPage(t, c.metrics[0], "/metrics"), "\nsema_quarantined 0\n")
	must(t, os.Rename(filepath.Join(c.dir, "n1"), filepath.Join(c.dir, "moved")))
	if got := c.processes[0].result(); got.code != 1 {
		t.Errorf("without its data directory, the node exited with %d, want 1", got.code)
	}
	c.start(0)
	if got := c.processes[0].result(); got.code != 1 {
		t.Errorf("at its next start, the node exited with %d, want 1", got.code)
	}
}
