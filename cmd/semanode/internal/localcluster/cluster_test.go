package localcluster

import (
	"testing"

	"github.com/semanode/sema/internal/lib/network/loopback"
)

func TestOpenWaitsUntilAllNodesAreReady(t *testing.T) {
	dir := t.TempDir()
	peers, err := Peers(dir, 3, loopback.Reserve)
	if err != nil {
		t.Fatal(err)
	}
	for _, start := range []string{"bootstrap", "restart"} {
		t.Run(start, func(t *testing.T) {
			local, err := Open(t.Context(), Config{Dir: dir, Peers: peers})
			if err != nil {
				t.Fatal(err)
			}
			for _, node := range local.Nodes {
				if reasons := node.Unready(); len(reasons) > 0 {
					t.Errorf("node %s is not ready: %q", node.ID(), reasons)
				}
			}
			if local.Leader() == nil {
				t.Error("no node has taken office as the leader")
			}
			if err := local.Close(); err != nil {
				t.Error(err)
			}
		})
	}
}
