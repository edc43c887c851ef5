package main

import (
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/semanode/sema/internal/lib/network/loopback"
)

func TestServeExitsAfterRenameOnlyIfRestartIsSafe(t *testing.T) {
	t.Parallel()
	c := newNodes(t, 1, "--election-timeout", "100ms")
	c.metrics = []string{loopback.FreeAddr()}
	dir := filepath.Join(c.dir, "n1")
	volume := filepath.Join(c.dir, "volume")
	must(t, os.Mkdir(volume, 0o700))
	must(t, os.Symlink(volume, dir))
	c.startAll()

	// No marker can be written through a dangling link, even by root.
	must(t, os.Rename(volume, volume+".old"))
	c.processes[0].waitForStderr("no marker can be written")
	if code, body := fetch(t, "http://"+c.metrics[0]+"/livez"); code != http.StatusOK {
		t.Errorf("/livez returned %d, %q", code, body)
	}
	c.processes[0].stop()

	must(t, os.Remove(dir))
	must(t, os.Rename(volume+".old", dir))
	c.startAll()
	must(t, os.Rename(dir, dir+".old"))
	for _, got := range []result{c.processes[0].result(), semanode(t, c.args(0)...)} {
		expectContains(t, got.stderr, "deleted or moved while the node was running")
		if got.code != 1 {
			t.Errorf("got the exit code %d, want 1", got.code)
		}
	}
}

func TestDevDoesNotBootstrapAfterRename(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(dataDir(t), "dev")
	running, _ := startDev(t, "--data-dir", dir)
	must(t, os.Rename(dir, dir+".old"))
	expectContains(t, running.result().mustFail(t, 1), "node.json no longer exists")
	restarted := semanode(t, "dev", "--data-dir", dir, "--port", "0")
	expectContains(t, restarted.mustFail(t, 1), "To put the data back", "the other nodes in "+dir)
}
