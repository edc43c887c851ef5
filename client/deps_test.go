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
	out, err := exec.CommandContext(t.Context(), "go", "list", "-deps", ".").CombinedOutput()
	const module = "github.com/semanode/sema/"
	deps := strings.Fields(string(out))
	if err != nil || !slices.Contains(deps, module+"internal/wire") {
		t.Fatalf("go list: %v\n%s", err, out)
	}
	for _, server := range []string{
		"access", "cluster", "fsm", "transport", "internal/dispatch", "internal/httpapi",
		"internal/network/clientport", "internal/network/connlimit", "internal/network/raftport",
	} {
		if slices.Contains(deps, module+server) {
			t.Errorf("package client depends on %s", server)
		}
	}
}
