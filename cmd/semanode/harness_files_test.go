package main

import (
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"
)

// configFile writes a config file and returns its path.
func configFile(t testing.TB, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "semanode.yaml")
	must(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// writeWhole replaces a file atomically, so that a node never reloads half of it.
func writeWhole(path string, data []byte, mode os.FileMode) error {
	return errors.Join(os.WriteFile(path+".new", data, mode), os.Rename(path+".new", path))
}

// writeProgram writes an executable file.
func writeProgram(t testing.TB, path, text string) {
	t.Helper()
	// A child that another test forks now would inherit the open file, and executing it would fail with ETXTBSY.
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	must(t, os.WriteFile(path, []byte(text), 0o700))
}

// dataDir returns a temporary directory for the data of nodes. If possible it is in memory, where fsync is free: these
// tests kill processes but never cut the power. Programs may not be executable there. Benchmarks get a real disk.
func dataDir(t testing.TB) string {
	t.Helper()
	parent := dataParent()
	if parent == "" || benchmarking() {
		return t.TempDir()
	}
	dir, err := os.MkdirTemp(parent, "semanode-test-")
	must(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	return dir
}

// socketDir returns a temporary directory whose path is short enough for a socket, however long $TMPDIR is.
func socketDir(t testing.TB) string {
	t.Helper()
	parent := "/tmp"
	if runtime.GOOS == "windows" {
		parent = ""
	}
	dir, err := os.MkdirTemp(parent, "sema")
	must(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	return dir
}

// contents returns the contents of all files under dir, by relative path.
func contents(t testing.TB, dir string) map[string]string {
	t.Helper()
	files := map[string]string{}
	must(t, fs.WalkDir(os.DirFS(dir), ".", func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		data, err := os.ReadFile(filepath.Join(dir, path))
		files[path] = string(data)
		return err
	}))
	return files
}

func expectUnchanged(t *testing.T, before, after map[string]string) {
	t.Helper()
	for path := range maps.Keys(before) {
		if data, ok := after[path]; !ok || data != before[path] {
			t.Errorf("%s was changed or removed", path)
		}
	}
	for path := range maps.Keys(after) {
		if _, ok := before[path]; !ok {
			t.Errorf("%s was created", path)
		}
	}
}
