package compat_test

import (
	"testing"
	"testing/synctest"

	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/lib/network/loopback"
)

// The tokens of a new cluster start from the clock. Tests that compare the responses of two versions need equal tokens, so
// they start from the data of the last release whose tokens began at 1.
var smallTokens = release{"abcf784b"}

// oneTokenArchive is the data directory of the single node "leader" after this command, which used token 1:
//
//	semanode lock probe --at-most 1h -- true
//
// A node on this directory needs --raft-advertise, or it keeps the recorded address.
const oneTokenArchive = "one-token.tar.gz"

// startUpgradedNode starts a single node without locks whose next token is 2, and returns its client address.
func startUpgradedNode(t *testing.T, r release, flags ...string) string {
	t.Helper()
	addr := loopback.FreeAddr()
	raftAddr := loopback.FreeAddr()
	dir := unpack(t, smallTokens, oneTokenArchive)
	args := []string{"serve", "--id", "leader", "--data-dir", dir, "--raft-addr", raftAddr, "--raft-advertise", raftAddr, "--grpc-addr", addr}
	start(t, r.program(t), append(args, flags...)...)
	return addr
}

// checkOneToken checks that an upgraded cluster keeps its small tokens.
func checkOneToken(t *testing.T, r release) {
	dir := unpack(t, r, oneTokenArchive)
	synctest.Test(t, func(t *testing.T) {
		_, conn := openNode(t, cluster.Config{ID: "leader", DataDir: dir})
		if token := newCallers(t, conn).alice.mustAcquire("next", 1, false); token != 2 {
			t.Errorf("got the token %d, want 2", token)
		}
	})
}
