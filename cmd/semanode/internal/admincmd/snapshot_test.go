package admincmd

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/cmd/semanode/internal/output"
)

func TestSaveReportsOnlyAbandonedFiles(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for name, age := range map[string]time.Duration{"a": 2 * time.Hour, "a.tmp-1": 2 * time.Hour, "a.tmp-2": 0, "b.tmp-3": 2 * time.Hour} {
		file := filepath.Join(dir, name)
		written := time.Now().Add(-age)
		if err := errors.Join(os.WriteFile(file, nil, 0o600), os.Chtimes(file, written, written)); err != nil {
			t.Fatal(err)
		}
	}
	var out strings.Builder
	warnOfPartialBackups(&out, filepath.Join(dir, "a"))
	if got := out.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, "a.tmp-1") {
		t.Errorf("got %q, want one warning, about a.tmp-1", got)
	}
}

func TestRestoreExplainsClusterID(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	err := printRestored(output.Printer{W: &out}, cluster.RestoreConfig{}, cluster.Restored{})
	if err != nil || !strings.Contains(out.String(), "replaced at the first start") {
		t.Errorf("got %q, %v", out.String(), err)
	}
}
