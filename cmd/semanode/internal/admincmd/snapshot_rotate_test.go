package admincmd

import (
	"errors"
	"io"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/semanode/sema/internal/server/backup"
)

func TestSaveRotatesBackups(t *testing.T) {
	t.Parallel()
	type files = map[string]string
	for _, test := range []struct {
		name          string
		writeErr      error
		before, after files
	}{
		{"first backup", nil, files{}, files{"b": "new"}},
		{"below the limit", nil, files{"b": "0"}, files{"b": "new", "b.1": "0"}},
		{"at the limit", nil, files{"b": "0", "b.1": "1", "b.2": "2"}, files{"b": "new", "b.1": "0", "b.2": "1"}},
		{"lowered limit", nil, files{"b": "0", "b.1": "1", "b.2": "2", "b.3": "3"}, files{"b": "new", "b.1": "0", "b.2": "1"}},
		{"interrupted rotation", nil, files{"b": "0", "b.2": "1"}, files{"b": "new", "b.1": "0", "b.2": "1"}},
		{"unrelated file", nil, files{"b": "0", "b.2026": "x"}, files{"b": "new", "b.1": "0", "b.2026": "x"}},
		{"failed backup", io.ErrUnexpectedEOF, files{"b": "0", "b.1": "1", "b.2": "2"}, files{"b": "0", "b.1": "1", "b.2": "2"}},
	} {
		t.Run(test.name, func(t *testing.T) {
			dir := t.TempDir()
			for name, content := range test.before {
				if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			_, err := writeBackupFile(filepath.Join(dir, "b"), true, 2, func(w io.Writer) (backup.Summary, error) {
				_, err := io.WriteString(w, "new")
				return backup.Summary{}, errors.Join(err, test.writeErr)
			})
			if !errors.Is(err, test.writeErr) {
				t.Errorf("got error %v, want %v", err, test.writeErr)
			}
			if got := readFiles(t, dir); !maps.Equal(got, test.after) {
				t.Errorf("got %v, want %v", got, test.after)
			}
		})
	}
}

func TestRotationRejectsDirectory(t *testing.T) {
	t.Parallel()
	if err := rotateBackups(t.TempDir(), 2); err == nil || !strings.Contains(err.Error(), "not a regular file") {
		t.Errorf("got %v, want an error about the directory", err)
	}
}

// readFiles returns the contents of the files in dir, by name.
func readFiles(t *testing.T, dir string) map[string]string {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	files := map[string]string{}
	for _, entry := range entries {
		content, err := os.ReadFile(filepath.Join(dir, entry.Name()))
		if err != nil {
			t.Fatal(err)
		}
		files[entry.Name()] = string(content)
	}
	return files
}
