package admincmd

import (
	"context"
	"strings"
	"testing"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/cmd/semanode/internal/output"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/transport"
)

func TestDiagnoseClaimsOnlyWhatTheStatusShows(t *testing.T) {
	up := sema.NodeStatus{Voter: true}
	down := sema.NodeStatus{Voter: true, Err: "gone"}
	type nodes = []sema.NodeStatus
	for want, st := range map[string]sema.ClusterStatus{
		"no leader: 2 of 3 nodes are reachable; queried a":                       {ClusterID: "c", Nodes: nodes{up, up, down}},
		"no leader found, and no majority: 2 of 3 nodes are reachable; queried ": {ClusterID: "c", Nodes: nodes{up, {}, down}},
		"no queried node belongs to a cluster":                                   {Nodes: nodes{up, down, down}},
		"the endpoints belong to different clusters":                             {ClusterID: "c", Nodes: nodes{{Leader: true}}, OtherCluster: true},
	} {
		st.Queried = []string{"a"}
		if err := diagnose(st); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestFailedDeadlockCheckIsReportedAsUnknown(t *testing.T) {
	for _, cause := range []error{sema.ErrDenied, sema.ErrUpgrading} {
		node := new(fakenode.Node)
		node.Intercept(func(context.Context, any, func() error) error { return cause })
		c := client.NewLocal(transport.NewLocal(transport.ServerConfig{NodeID: "n1", Backend: node}), nil)
		defer c.Close()
		report := checkDeadlocks(t.Context(), c, sema.ClusterStatus{Nodes: []sema.NodeStatus{{Leader: true}}})
		if text := report.text(output.Printer{}); report.Deadlocks != nil || !strings.HasPrefix(text, "deadlocks: unknown: "+cause.Error()) {
			t.Errorf("after %v: got %q", cause, text)
		}
	}
}
