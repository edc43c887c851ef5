package cluster_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/semanode/sema/fsm"
)

// While a member restarts, the others go on sending to it. It must refuse them because it is starting, and not as
// nodes that do not belong to the cluster.
func TestRestartingMemberIsNoStranger(t *testing.T) {
	t.Parallel()
	h := startHarness(t, 3, nil)
	id := h.follower().ID()
	h.close(id)
	before := len(h.logs.String())
	cfg := h.cfgs[id]
	cfg.Host.OnOpen = func(*fsm.Machine) { // at this moment the port is open, and raft does not run yet
		eventually(t, "the leader has called it", func() error {
			if !strings.Contains(h.logs.String()[before:], "peer handshake rejected: the node is starting") {
				return errors.New("it has not")
			}
			return nil
		})
	}
	h.cfgs[id] = cfg
	node := h.start(id)
	eventually(t, "it takes part", func() error { return errors.Join(asErrors(node.Unready())...) })
	for line := range strings.Lines(h.logs.String()[before:]) {
		looks := strings.Contains(line, "read peer handshake") // a follower may only test whether the leader's port accepts connections
		if strings.Contains(line, "not a member") || strings.Contains(line, "rejected a ") && !looks {
			t.Errorf("it was taken for a stranger: %s", line)
		}
	}
}

func asErrors(texts []string) (errs []error) {
	for _, text := range texts {
		errs = append(errs, errors.New(text))
	}
	return errs
}
