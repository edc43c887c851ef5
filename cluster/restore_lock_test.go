package cluster_test

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema/cluster"
)

// A hookedReader calls beforeFirstRead once, when the restore starts to read the backup.
type hookedReader struct {
	io.Reader
	beforeFirstRead func()
}

func (m *hookedReader) Read(p []byte) (int, error) {
	if hook := m.beforeFirstRead; hook != nil {
		m.beforeFirstRead = nil
		hook()
	}
	return m.Reader.Read(p)
}

// fileNames returns the names of the files in a directory.
func fileNames(t testing.TB, dir string) (all []string) {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		all = append(all, e.Name())
	}
	return all
}

// singleNodeBackup returns a backup of a single node, with configurations to start and to restore it.
func singleNodeBackup(t *testing.T) (file []byte, cfg cluster.Config, rc cluster.RestoreConfig) {
	t.Helper()
	h := startRealHarness(t, 1, nil)
	acquire(t, h.leader(), "job", "alice", time.Hour)
	file = takeBackup(t, localClient(t, h.leader()))
	h.close("n1")
	cfg = h.cfgs["n1"]
	cfg.DataDir = t.TempDir()
	return file, cfg, cluster.RestoreConfig{ID: "n1", DataDir: cfg.DataDir, Peers: cfg.Peers}
}

// A restore locks its directory against nodes and other restores, which would remove each other's
// files.
func TestRestoreLocksDirectory(t *testing.T) {
	t.Parallel()
	file, cfg, rc := singleNodeBackup(t)
	rc.LogStore = cheapStore
	_, err := cluster.Restore(t.Context(), rc, &hookedReader{bytes.NewReader(file), func() {
		if _, err := cluster.Restore(t.Context(), rc, bytes.NewReader(file)); err == nil || !strings.Contains(err.Error(), "another backup is being restored") {
			t.Errorf("concurrent Restore: got %v, want an error about the first", err)
		}
		if n, err := cluster.Open(t.Context(), cfg); err == nil {
			n.Close()
			t.Error("Open succeeded during a restore")
		} else if !strings.Contains(err.Error(), "is being restored") {
			t.Errorf("Open: got %v, want an error about the restore", err)
		}
		if all := fileNames(t, cfg.DataDir); !slices.Equal(all, []string{"restoring"}) {
			t.Errorf("got files %v, want only the restore marker", all)
		}
	}})
	if err != nil {
		t.Fatal(err)
	}
	checkOpens(t, cfg, "job")
}

// checkOpens opens the node and checks that the lock is held.
func checkOpens(t *testing.T, cfg cluster.Config, name string) {
	t.Helper()
	n, err := cluster.Open(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	if err := n.WaitLeader(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, err := n.Get(t.Context(), name); err != nil {
		t.Error(err)
	}
}

func TestFailedRestoreRemovesOnlyItsFiles(t *testing.T) {
	t.Parallel()
	file, cfg, rc := singleNodeBackup(t)
	foreign := filepath.Join(cfg.DataDir, "node.json")
	_, err := cluster.Restore(t.Context(), rc, &hookedReader{bytes.NewReader(file), func() {
		if err := os.WriteFile(foreign, []byte("{}"), 0o600); err != nil {
			t.Fatal(err)
		}
	}})
	if !errors.Is(err, os.ErrExist) {
		t.Errorf("restore over a foreign node.json: got %v, want ErrExist", err)
	}
	if all := fileNames(t, cfg.DataDir); !slices.Equal(all, []string{"node.json"}) {
		t.Errorf("wrong files remain: %v", all)
	}
	if err := os.Remove(foreign); err != nil {
		t.Fatal(err)
	}
	if _, err := cluster.Restore(t.Context(), rc, bytes.NewReader(file[:len(file)-1])); err == nil {
		t.Error("a truncated backup was restored")
	}
	if all := fileNames(t, cfg.DataDir); len(all) > 0 {
		t.Errorf("wrong files remain: %v", all)
	}
}

// Only the owner can read restored files and those that the node writes later, even if the directory
// was world-readable.
func TestDataIsReadableByOwnerOnly(t *testing.T) {
	t.Parallel()
	file, cfg, rc := singleNodeBackup(t)
	if err := os.Chmod(cfg.DataDir, 0o755); err != nil {
		t.Fatal(err)
	}
	closed := func(when string) {
		t.Helper()
		for _, path := range []string{cfg.DataDir, filepath.Join(cfg.DataDir, "snapshots")} {
			if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o700 {
				t.Errorf("%s: %s: %v, %v", when, path, info.Mode(), err)
			}
		}
	}
	if _, err := cluster.Restore(t.Context(), rc, bytes.NewReader(file)); err != nil {
		t.Fatal(err)
	}
	closed("restored")
	for _, path := range []string{cfg.DataDir, filepath.Join(cfg.DataDir, "snapshots")} { // as older versions left them
		if err := os.Chmod(path, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	checkOpens(t, cfg, "job")
	closed("started")
}

// A restore began in a directory that a node had claimed but not used. That must not be mistaken for a
// nearly complete restore.
func TestOpenRejectsClaimedDirectoryWithRestoreMarker(t *testing.T) {
	t.Parallel()
	_, cfg, _ := singleNodeBackup(t)
	n, err := cluster.Open(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	if err := n.Close(); err != nil {
		t.Fatal(err)
	}
	editFiles("node.json", `"bootstrapped": true`, `"bootstrapped": false`)(t, cfg.DataDir)
	if err := os.WriteFile(filepath.Join(cfg.DataDir, "restoring"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if n, err := cluster.Open(t.Context(), cfg); err == nil {
		n.Close()
		t.Error("Open succeeded")
	} else if !strings.Contains(err.Error(), "was interrupted") {
		t.Error(err)
	}
}
