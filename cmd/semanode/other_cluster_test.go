//go:build unix

package main

import (
	"strings"
	"syscall"
	"testing"

	"github.com/semanode/sema/internal/testutil"
)

func TestLockWarnsOfLeaderAddressInAnotherCluster(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	other, _, advertised, _ := serveFake(t, "127.0.0.1:0")
	c := startNodes(t, 3, "--grpc-advertise", advertised)
	follower := c.grpc[(c.leader(c.client())+1)%3]

	holder := start(t, "lock", "job", "--endpoints", follower, "--", "sleep", "600")
	warning := "semanode: not using the leader's advertised address " + advertised + ": it belongs to another cluster\n"
	holder.waitForStderr(warning)
	holder.signal(syscall.SIGTERM)
	if stderr := holder.result().stderr; strings.Count(stderr, warning) != 1 {
		t.Errorf("stderr = %q, want one warning", stderr)
	}
	if requests := other.Requests(); len(requests) > 0 {
		t.Errorf("the other cluster got %+v", requests)
	}
}
