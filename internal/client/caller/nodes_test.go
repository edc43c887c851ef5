package caller

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"google.golang.org/grpc/credentials/insecure"

	"github.com/semanode/sema"
)

func newTestNodes(t *testing.T, endpoints ...string) *nodes {
	t.Helper()
	ns, err := newNodes(Config{Addresses: endpoints, Credentials: insecure.NewCredentials()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = ns.close() })
	return ns
}

func next(t *testing.T, ns *nodes) *node {
	t.Helper()
	n, _, err := ns.pick(nil)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

func TestPickRotatesThroughEndpoints(t *testing.T) {
	ns := newTestNodes(t, "n1:1", "n2:1", "n3:1")
	for round := range 3 {
		for _, want := range []string{"n1:1", "n2:1", "n3:1"} {
			n := next(t, ns)
			if n.addr != want {
				t.Fatalf("round %d: picked %s, want %s", round, n.addr, want)
			}
			ns.failed(n, round > 0, 0) // if all endpoints are avoided, they are used anyway
		}
	}
	ns = newTestNodes(t, "n1:1", "n2:1", "n3:1")
	ns.failed(next(t, ns), true, 0)  // n1 is avoided
	ns.failed(next(t, ns), false, 0) // n2 is not
	ns.failed(next(t, ns), false, 0) // nor is n3
	if n := next(t, ns); n.addr != "n2:1" {
		t.Errorf("picked %s, want n2:1: n1 is avoided", n.addr)
	}
}

// Failures of concurrent calls must not make a call skip an endpoint.
func TestEachCallTriesEveryEndpoint(t *testing.T) {
	ns := newTestNodes(t, "n1:1", "n2:1", "n3:1")
	for round := range 3 {
		var tried []*node
		for range 3 {
			n, newRound, err := ns.pick(tried)
			if err != nil || newRound || slices.Contains(tried, n) {
				t.Fatalf("round %d: picked %s again (new round: %v, %v)", round, n.addr, newRound, err)
			}
			tried = append(tried, n)
			ns.failed(n, true, 0)
			ns.failed(ns.endpoints[2], true, 0) // by another call, which makes n1 the next endpoint again
		}
		if _, newRound, _ := ns.pick(tried); !newRound {
			t.Errorf("round %d does not end", round)
		}
	}
}

// Leader addresses come from the network, so they may be invalid and their number is unbounded.
func TestLeaderAddressesAreValidatedAndBounded(t *testing.T) {
	ns := newTestNodes(t, "n1:1")
	first := next(t, ns)
	for _, hint := range []string{"", "nonsense", ":7400", "n2:0", "n2:99999", "unix:/etc", first.addr} {
		if ns.redirected(first, hint) {
			t.Errorf("hint %q was followed", hint)
		}
	}
	ns.succeeded(first, "nonsense")
	if len(ns.hinted) != 0 {
		t.Errorf("stored %d addresses, want 0", len(ns.hinted))
	}
	for i := range 100 {
		hint := fmt.Sprintf("n%d:7400", i)
		if !ns.redirected(next(t, ns), hint) || next(t, ns).addr != hint {
			t.Errorf("hint %s was not followed", hint)
		}
	}
	if len(ns.hinted) != maxHinted {
		t.Errorf("stored %d addresses, want %d", len(ns.hinted), maxHinted)
	}
}

func TestPickFailsAfterClose(t *testing.T) {
	ns := newTestNodes(t, "n1:1")
	n := next(t, ns)
	if err := ns.close(); err != nil {
		t.Error(err)
	}
	ns.succeeded(n, "n2:1") // from a call that started before close
	ns.failed(n, true, 0)
	if ns.redirected(n, "n2:1") {
		t.Error("a closed client was redirected")
	}
	if _, _, err := ns.pick(nil); !errors.Is(err, sema.ErrClosed) {
		t.Errorf("got %v", err)
	}
}
