package osfile

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

// tempDir is like [testing.T.TempDir], whose cleanup fails under Wine 8.
func tempDir(t *testing.T) string {
	dir := t.TempDir()
	t.Cleanup(func() {
		if err := RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	return dir
}

func writeFile(t *testing.T, path, content string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestSyncDir(t *testing.T) {
	dir := tempDir(t)
	if err := SyncDir(dir); err != nil {
		t.Error(err)
	}
	if err := SyncDir(filepath.Join(dir, "missing")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a missing directory: got %v, want fs.ErrNotExist", err)
	}
}

func TestRemoveAll(t *testing.T) {
	root := filepath.Join(tempDir(t), "root")
	if err := os.MkdirAll(filepath.Join(root, "a", "b"), 0o700); err != nil {
		t.Fatal(err)
	}
	writeFile(t, filepath.Join(root, "a", "c"), "content")
	for range 2 {
		if err := RemoveAll(root); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := os.Stat(root); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("got %v, want fs.ErrNotExist", err)
	}
}

func TestRemovedFileStaysReadable(t *testing.T) {
	path := filepath.Join(tempDir(t), "a")
	writeFile(t, path, "content")
	file, err := OpenRemovable(path, os.O_RDONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	if data, err := io.ReadAll(file); string(data) != "content" || err != nil {
		t.Errorf("read %q, %v", data, err)
	}
}

func TestOpenRemovableCreatesOnlyNewFiles(t *testing.T) {
	path := filepath.Join(tempDir(t), "a")
	if _, err := OpenRemovable(path, os.O_RDWR, 0); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("opening a missing file: got %v, want fs.ErrNotExist", err)
	}
	const create = os.O_RDWR | os.O_CREATE | os.O_EXCL
	file, err := OpenRemovable(path, create, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	if _, err := OpenRemovable(path, create, 0o600); !errors.Is(err, fs.ErrExist) {
		t.Errorf("creating it again: got %v, want fs.ErrExist", err)
	}
}
