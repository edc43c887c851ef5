//go:build unix

package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema/internal/lib/network/loopback"
	"github.com/semanode/sema/internal/testutil"
)

// The check passes under load, and fails while one of three nodes is down or has lost its disk. It does so through all
// endpoints, through one, and through a data directory.
func TestStatusFaultTolerant(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	c := startNodes(t, 3)
	routes := [][]string{{"--endpoints", c.endpoints()}, {"--endpoints", c.grpc[1]}, {"--data-dir", filepath.Join(c.dir, "n1")}}
	check := func(timeout string, args ...string) result {
		return runInProcess(t, nil, append([]string{"status", "--fault-tolerant", "--rpc-timeout", timeout}, args...)...)
	}
	expectTolerant := func() {
		t.Helper()
		for _, route := range routes {
			expectContains(t, check("1m", route...).mustSucceed(t), "leader", "the cluster can lose a voter: 3 of 3 voters are healthy")
		}
	}
	// The short timeout can also expire before a response or during an election, but the check must never pass.
	awaitRefusal := func(reason string, args ...string) (r result) {
		t.Helper()
		timeout := 300 * time.Millisecond
		testutil.Until(t, "the check reports "+reason, func() bool {
			r = check(timeout.String(), args...)
			timeout = min(2*timeout, 10*time.Second) // a busy machine needs longer
			if r.code != exitFailed {
				t.Fatalf("got %+v, want exit code 1", r)
			}
			lines := strings.Split(strings.TrimSpace(r.stderr), "\n")
			return strings.HasPrefix(lines[len(lines)-1], "semanode: the cluster cannot lose a voter: "+reason)
		})
		return r
	}
	type report struct {
		FaultTolerant       *bool
		FaultTolerantReason string
		Nodes               []struct{ ID string }
	}
	expectJSON := func(text string, tolerant bool) {
		t.Helper()
		var got report
		must(t, json.Unmarshal([]byte(text), &got))
		if got.FaultTolerant == nil || *got.FaultTolerant != tolerant || (got.FaultTolerantReason == "") != tolerant || len(got.Nodes) != 3 {
			t.Errorf("want three nodes and faultTolerant=%v, got %s", tolerant, text)
		}
	}

	load := startLoad(t, c.client())
	expectTolerant()
	load.stop()
	expectJSON(check("1m", "--endpoints", c.endpoints(), "-o", "json").mustSucceed(t), true)

	const degraded = "2 of 3 voters are healthy, and a majority needs 2: n3 "
	c.processes[2].kill()
	for _, route := range routes {
		awaitRefusal(degraded+"is unreachable", route...)
	}
	expectJSON(awaitRefusal(degraded, "--endpoints", c.endpoints(), "-o", "json").stdout, false)
	c.start(2)
	expectTolerant()

	c.processes[2].kill()
	must(t, os.RemoveAll(filepath.Join(c.dir, "n3")))
	c.start(2)
	awaitRefusal("no queried node can reach a leader", "--endpoints", c.grpc[2])
	for _, route := range routes {
		awaitRefusal(degraded, route...)
	}
}

func TestStatusFaultTolerantWithOneNodeOrNone(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	check := func(args ...string) string {
		return runInProcess(t, nil, append([]string{"status", "--fault-tolerant"}, args...)...).mustFail(t, exitFailed)
	}
	expectContains(t, check("--endpoints", loopback.FreeAddr(), "--rpc-timeout", "100ms"), "the state of the cluster is unknown")
	stopped := dataDir(t)
	if got, want := check("--data-dir", stopped), "no node is running in "+stopped; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	r := runInProcess(t, nil, "status", "--fault-tolerant", "--endpoints", startNodes(t, 1).endpoints(), "--rpc-timeout", "1m")
	if r.code != exitFailed {
		t.Errorf("got %+v, want exit code 1", r)
	}
	expectContains(t, r.stderr, "only one node", "Clusters of one or two nodes")
}
