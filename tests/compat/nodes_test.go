package compat_test

import (
	"testing"

	"github.com/semanode/sema/internal/lib/network/loopback"
	"github.com/semanode/sema/internal/testutil"
)

// singleNode is a cluster of one node, which any version can run.
type singleNode struct{ dir, raft, addr string }

func newSingleNode(t *testing.T) singleNode {
	return singleNode{dir: t.TempDir(), raft: loopback.FreeAddr(), addr: loopback.FreeAddr()}
}

func (n singleNode) serve(t *testing.T, r release, flags ...string) *testutil.Process {
	t.Helper()
	args := []string{"serve", "--id", "n1", "--data-dir", n.dir, "--raft-addr", n.raft, "--grpc-addr", n.addr, "--peers", "n1=" + n.raft}
	return start(t, r.program(t), append(args, flags...)...)
}

// startNode starts a new single-node cluster with the recorded access file, and returns its client address.
func startNode(t *testing.T, r release, flags ...string) string {
	t.Helper()
	n := newSingleNode(t)
	n.serve(t, r, append(flags, "--access-file", recordedAccessFile)...)
	return n.addr
}

// startOpenNode starts a new single-node cluster without access control, waits until it accepts multi-locks, and returns
// its client address.
func startOpenNode(t *testing.T, r release) string {
	t.Helper()
	n := newSingleNode(t)
	n.serve(t, r)
	awaitMultiLocks(t, r, n.addr)
	return n.addr
}

// awaitMultiLocks waits until the leader has raised the feature level, which it does in one step. It uses up one token.
func awaitMultiLocks(t *testing.T, r release, endpoints string) {
	t.Helper()
	testutil.Until(t, "the leader has enabled multi-locks", func() bool {
		code, _ := run(t, r.program(t), "lock", "probe", "--at-most", "1h", "--endpoints", endpoints, "--", "true")
		return code == 0
	})
}
