package servecmd

import (
	"fmt"
	"strings"
	"testing"

	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/cmd/semanode/internal/exit"
)

func TestRemovedNodeHasOwnExitCode(t *testing.T) {
	t.Parallel()
	if code := exit.Code(fmt.Errorf("node n1 ended: %w", cluster.ErrRemoved)); code != exit.Removed {
		t.Errorf("got exit code %d, want %d", code, exit.Removed)
	}
}

func expectContains(t testing.TB, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("got %q, want it to contain %q", text, part)
		}
	}
}
