//go:build unix

package datadir

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// A permission error names the directory's owner and the fix.
func TestPermissionIsExplained(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Skip("changing a file's owner requires root")
	}
	dir := t.TempDir()
	file := filepath.Join(dir, RecordFile)
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	denied := func(path string) error {
		return fmt.Errorf("x: %w", &fs.PathError{Op: "open", Path: path, Err: fs.ErrPermission})
	}
	chown := func(path string, uid int) {
		t.Helper()
		if err := os.Chown(path, uid, 0); err != nil {
			t.Fatal(err)
		}
	}
	if err := explainPermission(dir, denied(file)); strings.Contains(err.Error(), "belongs") {
		t.Errorf("got %v, want no explanation for the user's own files", err)
	}
	chown(file, 1000)
	if err := explainPermission(dir, denied(file)); !strings.Contains(err.Error(), file+" belongs to user 1000, but this process runs as user 0: run \"chown -R 0\" on "+dir) {
		t.Error(err)
	}
	chown(file, 0)
	chown(dir, 1001)
	for _, path := range []string{filepath.Join(dir, "not", "there"), dir} {
		if err := explainPermission(dir, denied(path)); !strings.Contains(err.Error(), dir+" belongs to user 1001") || !strings.Contains(err.Error(), "run the node as user 1001") {
			t.Errorf("%s: %v", path, err)
		}
	}
	if err := explainPermission(dir, fs.ErrExist); err != fs.ErrExist {
		t.Error(err)
	}
}
