package servecmd

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/cmd/semanode/internal/exit"
	"github.com/semanode/sema/internal/testutil"
)

func TestHangupDuringStartupIsDeferred(t *testing.T) {
	h := catchHangups() // not parallel: the whole process gets the signal
	defer h.stop()
	self, err := os.FindProcess(os.Getpid())
	must(t, err)
	must(t, self.Signal(syscall.SIGHUP))
	h.signals <- <-h.signals // the signal is kept until the files are open
	h.reload(&serveTLS{})
	testutil.Until(t, "the reload", func() bool { return len(h.signals) == 0 })
}

func TestRemovedNodeHasOwnExitCode(t *testing.T) {
	t.Parallel()
	if code := exit.Code(fmt.Errorf("node n1 ended: %w", cluster.ErrRemoved)); code != exit.Removed {
		t.Errorf("got exit code %d, want %d", code, exit.Removed)
	}
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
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
