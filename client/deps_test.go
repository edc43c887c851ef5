package client_test

import (
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/semanode/sema/internal/testutil"
)

// A program that only takes locks compiles none of the server.
func TestClientDoesNotImportServer(t *testing.T) {
	testutil.SkipRace(t)
	testutil.Slow(t)
	const module = "github.com/semanode/sema"
	server := []string{
		"internal/server/access", "cluster", "fsm", "transport", "internal/server/dispatch", "internal/server/httpapi",
		"internal/server/clientport", "internal/lib/network/connlimit", "internal/server/raftport",
	}
	for _, pkg := range []string{"client", "fence", "examples/leader", "examples/lock", "examples/tls", "examples/token"} {
		out, err := exec.CommandContext(t.Context(), "go", "list", "-deps", module+"/"+pkg).CombinedOutput()
		deps := strings.Fields(string(out))
		if err != nil || !slices.Contains(deps, module) {
			t.Fatalf("go list %s: %v\n%s", pkg, err, out)
		}
		for _, dep := range server {
			if slices.Contains(deps, module+"/"+dep) {
				t.Errorf("package %s depends on %s", pkg, dep)
			}
		}
	}
}

// "go mod tidy" also downloads what the tests of a program's direct imports need.
func TestClientTestsDoNotImportStorage(t *testing.T) {
	testutil.SkipRace(t)
	testutil.Slow(t)
	out, err := exec.CommandContext(t.Context(), "go", "list", "-deps", "-test", ".", "..", "../fence").CombinedOutput()
	if err != nil {
		t.Fatalf("go list: %v\n%s", err, out)
	}
	for _, storage := range []string{"/etcd/", "bolt\n", "/raft-wal"} {
		if strings.Contains(string(out), storage) {
			t.Errorf("a test imports %q, probably through package cluster or testcluster", storage)
		}
	}
}
