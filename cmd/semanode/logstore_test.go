package main

import (
	"regexp"
	"testing"

	"github.com/semanode/sema/internal/lib/network/loopback"
)

// The log of a node can be converted only while the node is stopped.
func TestConvertLogStore(t *testing.T) {
	t.Parallel()
	dir := dataDir(t)
	addr := loopback.FreeAddr()
	serve := []string{"serve", "--id", "n1", "--data-dir", dir, "--raft-addr", addr, "--grpc-addr", "127.0.0.1:0", "--peers", "n1=" + addr, "--log-level", "off"}
	p := start(t, append(serve, "--log-store", "boltdb")...)
	p.waitForStdout("is ready")
	convert := []string{"log-store", "convert", "--data-dir", dir, "--to", "wal"}
	expectContains(t, semanode(t, convert...).mustFail(t, exitFailed), "in use by another process")
	p.kill()
	expectContains(t, semanode(t, append(serve, "--log-store", "wal")...).mustFail(t, exitFailed),
		"stores its log in boltdb, not wal", "semanode log-store convert --data-dir "+dir+" --to wal")
	for range 2 { // the second time, nothing is left to convert
		r := semanode(t, convert...)
		r.stderr = regexp.MustCompile(`(?m)^\d+% done\n`).ReplaceAllString(r.stderr, "") // progress, which is shown if it takes a second
		expectContains(t, r.mustSucceed(t), "the log in "+dir+" now uses wal")
	}
	start(t, append(serve, "--log-store", "wal")...).waitForStdout("is ready")
}
