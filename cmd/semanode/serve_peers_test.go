package main

import (
	"testing"

	"github.com/semanode/sema/internal/lib/network/loopback"
)

func TestServeReportsPeersThatDifferInCase(t *testing.T) {
	t.Parallel()
	a := loopback.FreeAddr()
	b := loopback.FreeAddr()
	args := func(id, addr, peers string) []string {
		return []string{"serve", "--id", id, "--data-dir", dataDir(t), "--raft-addr", addr, "--grpc-addr", loopback.FreeAddr(), "--peers", peers}
	}
	other := "N1=" + a + ",n2=" + b
	start(t, args("n2", b, other)...)
	start(t, args("n1", a, "n1="+a+",n2="+b)...).waitForStderr("including case")
}
