package cluster_test

import (
	"strings"
	"testing"

	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/testutil"
)

// Peers keep contacting a member while it restarts. It must reject them because it is starting, and not
// report them as non-members.
func TestStartingNodeDoesNotReportPeersAsNonMembers(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 3, nil)
		id := h.follower().ID()
		h.close(id)
		before := len(h.logs.String())
		cfg := h.cfgs[id]
		cfg.Host.OnOpen = func(*fsm.Machine) { // The port is open, but Raft is not running yet.
			testutil.Until(t, "the leader has contacted the node", func() bool {
				return strings.Contains(h.logs.String()[before:], "peer handshake rejected: the node is starting")
			})
		}
		h.cfgs[id] = cfg
		node := h.start(id)
		testutil.Until(t, "the node is ready", func() bool { return len(node.Unready()) == 0 })
		for line := range strings.Lines(h.logs.String()[before:]) {
			probe := strings.Contains(line, "read peer handshake") // a follower may probe the leader's port without a handshake
			rejected := strings.Contains(line, "rejected a ") && !probe
			if strings.Contains(line, "not a member") || rejected {
				t.Errorf("a member was reported as a non-member: %s", line)
			}
		}
	})
}
