package main

import (
	"encoding/json"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/semanode/sema/internal/lib/network/loopback"
	"github.com/semanode/sema/internal/testutil"
)

// A cluster grows from one node to three, transfers leadership and shrinks again. A removed node exits
// with instructions for rejoining.
func TestMembersJoinAndLeave(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 1)
	endpointFlags := []string{"--endpoints", c.endpoints()}
	join := func(id string) *process {
		t.Helper()
		grpc := loopback.FreeAddr()
		p := start(t, "serve", "--id", id, "--data-dir", filepath.Join(c.dir, id), "--raft-addr", loopback.FreeAddr(), "--grpc-addr", grpc,
			"--join", loopback.FreeAddr()+","+c.raft[0], "--log-level", "error") // one working node is enough
		p.waitForStdout("is ready")
		return p
	}
	n2 := join("n2")
	n3 := join("n3")
	members := func() (all membersJSON) {
		t.Helper()
		if err := json.Unmarshal([]byte(semanode(t, append([]string{"members", "-o", "json"}, endpointFlags...)...).mustSucceed(t)), &all); err != nil {
			t.Fatal(err)
		}
		return all
	}
	testutil.Until(t, "all three nodes are voters", func() bool {
		all := members().Members
		return len(all) == 3 && all[0].Voter && all[1].Voter && all[2].Voter
	})
	expectContains(t, semanode(t, append([]string{"members"}, endpointFlags...)...).withoutWarnings().mustSucceed(t), "ID  ", "VOTE", "n1  ", "n2  ", "n3  ", "yes")

	expectContains(t, semanode(t, append([]string{"transfer-leadership", "n7"}, endpointFlags...)...).mustFail(t, exitFailed), `"n7" is not a member`, "semanode members")
	expectContains(t, semanode(t, append([]string{"remove", "n7"}, endpointFlags...)...).mustFail(t, exitFailed), `"n7" is not a member`)

	expectContains(t, semanode(t, append([]string{"remove", "n2"}, endpointFlags...)...).mustSucceed(t), "node n2 was removed")
	r := n2.result()
	if r.code != exitRemoved || !strings.Contains(r.stderr, "removed from the cluster") || !strings.Contains(r.stderr, "--join") {
		t.Errorf("the removed node exited with %d and %q", r.code, r.stderr)
	}
	// A removed node that is restarted detects its removal again.
	again := start(t, "serve", "--id", "n2", "--data-dir", filepath.Join(c.dir, "n2"), "--raft-addr", loopback.FreeAddr(), "--grpc-addr", loopback.FreeAddr(), "--log-level", "error")
	if r := again.result(); r.code != exitRemoved || !strings.Contains(r.stderr, "removed from the cluster") {
		t.Errorf("the restarted removed node exited with %d and %q", r.code, r.stderr)
	}

	expectContains(t, semanode(t, append([]string{"remove", "n3"}, endpointFlags...)...).mustSucceed(t), "node n3 was removed")
	if r := n3.result(); r.code != exitRemoved {
		t.Errorf("the removed node exited with %d, want 4", r.code)
	}
	expectContains(t, semanode(t, append([]string{"remove", "n1"}, endpointFlags...)...).mustFail(t, exitFailed), "the only voter")
	semanode(t, append([]string{"acquire", "a"}, endpointFlags...)...).mustSucceed(t)
}

func TestLeadershipIsTransferredToNamedNode(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 3, "--election-timeout", slowElection.String())
	sh := shell{t, c.endpoints()}
	next := localID((c.leader(c.client()) + 1) % 3)
	expectContains(t, sh.run("transfer-leadership", next).mustSucceed(t), "node "+next+" is the leader")
	sh.want(exitOK, map[string]any{"leader": next}, "transfer-leadership", next)
	expectContains(t, sh.run("remove", next).mustSucceed(t), "node "+next+" was removed")
}

func TestMembersUsageErrors(t *testing.T) {
	t.Parallel()
	for _, args := range [][]string{{"remove"}, {"remove", "a", "b"}, {"transfer-leadership", "a", "b"}, {"members", "a"}} {
		if r := semanode(t, args...); r.code != exitUsage {
			t.Errorf("semanode %v: exit code %d, %s", args, r.code, r.stderr)
		}
	}
	notAPeer := runInProcess(t, nil, "serve", "--id", "n2", "--data-dir", t.TempDir(), "--raft-addr", "127.0.0.1:0", "--grpc-addr", "127.0.0.1:0", "--peers", "n1=127.0.0.1:7373", "--log-level", "warn")
	expectContains(t, notAPeer.mustFail(t, exitUsage), `a list that includes this node ("n2")`)
	badJoin := runInProcess(t, nil, "serve", "--id", "n1", "--data-dir", t.TempDir(), "--raft-addr", "127.0.0.1:0", "--grpc-addr", "127.0.0.1:0", "--join", "nowhere")
	expectContains(t, badJoin.mustFail(t, exitUsage), "nowhere", "HOST:PORT")
}

// withoutWarnings removes the warnings of status and members, which a slow node can cause at any time.
func (r result) withoutWarnings() result {
	r.stderr = regexp.MustCompile(`(?m)^semanode: warning: .*\n`).ReplaceAllString(r.stderr, "")
	return r
}
