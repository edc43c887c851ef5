//go:build unix

package main

import (
	"testing"

	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/testutil/jwttest"
)

func TestLostLockNamesTheExpiredJWT(t *testing.T) {
	t.Parallel()
	testutil.Slow(t)
	accessFile, _ := issuerFiles(t)
	endpoint := startEmbeddedNode(t, func(c *cluster.Config) { c.AccessFile = accessFile }).GRPCAddr()
	tokenFile := tokenFileWith(t, issuerKey.Sign(nil))
	job := start(t, "lock", "job", "--quiet", "--ttl", "6s", "--endpoints", endpoint, "--token-file", tokenFile,
		"--", "sh", "-c", "echo ready; exec sleep 600")
	job.waitForStdout("ready")
	must(t, jwttest.Replace(tokenFile, issuerKey.AcceptedFor(0)))
	r := job.result()
	if r.code != exitLost {
		t.Errorf("got %+v, want exit code %d", r, exitLost)
	}
	expectContains(t, r.stderr, "lock lost: renewal rejected", "the JWT expired at")
}
