package client_test

import (
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/testutil"
)

// The tests with real nodes are in package testcluster.
func TestClientLeavesLeaderlessNodeThatPassesHealthChecks(t *testing.T) {
	virtual(func(t *testing.T) {
		nodes := startGuardedNodes(t)
		c, dials := dialBalanced(t, nodes)
		l := lock(t, c, "job", client.LockOptions{TTL: time.Minute})
		nodes[0].reject(&sema.NotLeaderError{})
		testutil.Must(t, l.Unlock(t.Context()))
		if got := dials.Load(); got != 2 {
			t.Errorf("the client opened %d connections, want 2", got)
		}
	})(t)
}
