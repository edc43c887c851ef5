package datadir

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/semanode/sema/cluster/internal/member"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/lib/system/osfile"
	"github.com/semanode/sema/internal/server/backup"
	"github.com/semanode/sema/internal/server/nodesocket"
)

// tempDir is like [testing.T.TempDir], whose cleanup fails under Wine 8.
func tempDir(t *testing.T) string {
	dir := t.TempDir()
	t.Cleanup(func() {
		if err := osfile.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	return dir
}

// emptyBackup returns a backup of an empty cluster.
func emptyBackup(t *testing.T) []byte {
	t.Helper()
	state, err := fsm.New().Backup()
	if err != nil {
		t.Fatal(err)
	}
	defer state.Release()
	var file bytes.Buffer
	if err := backup.Write(&file, backup.Header{Source: backup.Leader, Facts: state.Facts()}, state.WriteSnapshot); err != nil {
		t.Fatal(err)
	}
	return file.Bytes()
}

// singleNode returns the options for restoring a cluster of one node.
func singleNode(dir string) RestoreOptions {
	return RestoreOptions{NodeID: "n1", Dir: dir, Peers: []member.Peer{{ID: "n1", Addr: "127.0.0.1:7373"}}}
}

// restoreEmpty returns a directory into which a backup of an empty cluster was restored.
func restoreEmpty(t *testing.T) Options {
	t.Helper()
	dir := tempDir(t)
	if err := os.WriteFile(filepath.Join(dir, nodesocket.Name), nil, 0o600); err != nil { // left by a node that was killed before it joined a cluster
		t.Fatal(err)
	}
	r, err := Restore(t.Context(), singleNode(dir), bytes.NewReader(emptyBackup(t)))
	if err != nil {
		t.Fatal(err)
	}
	return Options{Dir: dir, Record: r.Record, Level: fsm.Level, Logger: hclog.NewNullLogger()}
}

// If a restore is killed at its very end, its mark stays in a complete directory. The directory can be opened, and
// the mark is removed. But as long as another process has locked the mark, the directory cannot be opened.
func TestLeftoverRestoreMark(t *testing.T) {
	t.Parallel()
	o := restoreEmpty(t)
	path := filepath.Join(o.Dir, restoreMark)
	mark, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	if err := lockFile(mark); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(o); err == nil || !strings.Contains(err.Error(), "is being restored") {
		t.Errorf("while a backup is being restored: %v", err)
	}
	if err := mark.Close(); err != nil {
		t.Fatal(err)
	}
	disk, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	if err := disk.Close(); err != nil {
		t.Error(err)
	}
	if _, err := os.Stat(path); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the marker was not removed: %v", err)
	}
}
