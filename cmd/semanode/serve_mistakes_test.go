package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/semanode/sema/internal/lib/network/loopback"
	"github.com/semanode/sema/internal/testutil"
)

// The procedure "Moving a majority" in docs/operating/backup.md keeps every lock, although one node lacks some.
func TestMajorityMovesThroughABackup(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 3)
	cl := c.client()
	tokens := map[string]uint64{}
	for i := range 10 {
		if i == 5 {
			c.processes[0].kill()
		}
		info, err := cl.Acquire(testContext(t), fmt.Sprint("job/", i), "alice", time.Hour)
		must(t, err)
		tokens[info.Name] = info.Token
	}
	c.killAll()

	moved := newNodes(t, 3)
	moved.grpc = c.grpc
	for i, addr := range moved.raft {
		c.processes[i] = start(t, append(c.args(i), "--raft-addr", addr, "--raft-advertise", addr)...)
		c.status(newClient(t, c.grpc[i])) // waits until the node responds
	}
	status := semanode(t, "status", "--endpoints", c.endpoints())
	expectContains(t, status.stderr, "no leader has accepted this node's move", `"Moving a majority" in docs/operating/backup.md`)
	c.killAll()

	var newest, b struct{ Term, Index uint64 }
	var chosen string
	for i := range c.processes {
		file := filepath.Join(t.TempDir(), "node.backup")
		out := semanode(t, "snapshot", "save", file, "--data-dir", filepath.Join(c.dir, localID(i)), "-o", "json").mustSucceed(t)
		must(t, json.Unmarshal([]byte(out), &b))
		if cmp.Or(cmp.Compare(b.Term, newest.Term), cmp.Compare(b.Index, newest.Index)) > 0 {
			newest = b
			chosen = file
		}
	}
	moved.restore(chosen)
	for name, token := range tokens {
		if info, err := cl.Touch(testContext(t), name); err != nil || info.Token != token {
			t.Errorf("renewing %s: got %+v, %v, want token %d", name, info, err, token)
		}
	}
}

func TestServeListensBeforeItBootstrapsAlone(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 1)
	start(t, "serve", "--id", "n2", "--data-dir", filepath.Join(c.dir, "n2"), "--join", c.raft[0],
		"--raft-addr", loopback.FreeAddr(), "--grpc-addr", loopback.FreeAddr()).waitForStdout("is ready")
	testutil.Until(t, "n2 is a voter and leads", func() bool {
		return semanode(t, "transfer-leadership", "n2", "--endpoints", c.endpoints()).code == 0
	})
	c.processes[0].kill()
	must(t, os.RemoveAll(filepath.Join(c.dir, "n1")))
	// The long election timeout extends the wait, so that a busy machine cannot make n2 miss it.
	got := semanode(t, append(c.args(0), "--election-timeout", "1m")...)
	if expectContains(t, got.stderr, "quarantined", "semanode remove n1"); got.code != 1 || got.stdout != "" {
		t.Errorf("got the exit code %d and the output %q, want 1 and none", got.code, got.stdout)
	}
}
