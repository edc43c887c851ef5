package datadir

import (
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema/cluster/internal/member"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/testutil"
)

// bootstrappedDirectory returns the directory of a cluster of one node, with one snapshot.
func bootstrappedDirectory(t *testing.T) Options {
	t.Helper()
	o := restoreEmpty(t)
	o.Record = o.Record.WithIncarnations(map[string]member.Incarnation{o.Record.NodeID: o.Record.Incarnation})
	testutil.Must(t, Write(o.Dir, o.Record))
	return o
}

// takeSnapshot stores an empty state as a snapshot, and returns its ID.
func takeSnapshot(t *testing.T, store raft.SnapshotStore, index uint64) string {
	t.Helper()
	_, encoder := raft.NewInmemTransport("")
	sink, err := store.Create(raft.SnapshotVersionMax, index, 1, raft.Configuration{}, 1, encoder)
	testutil.Must(t, err)
	state, err := fsm.New().Snapshot()
	testutil.Must(t, err)
	testutil.Must(t, state.Persist(sink))
	return sink.ID()
}

// describeTree returns the mode and content of everything in dir, except for the given subdirectories.
func describeTree(t *testing.T, dir string, except ...string) map[string]string {
	t.Helper()
	tree := map[string]string{}
	testutil.Must(t, fs.WalkDir(os.DirFS(dir), ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || path == "." {
			return err
		}
		if slices.Contains(except, path) {
			return fs.SkipDir
		}
		info, err := entry.Info()
		testutil.Must(t, err)
		var content []byte
		if !entry.IsDir() {
			content, err = os.ReadFile(filepath.Join(dir, path))
		}
		tree[path] = fmt.Sprintf("%v %x", info.Mode(), content)
		return err
	}))
	return tree
}

func writeNestedFile(t *testing.T, dir, name string) {
	t.Helper()
	path := filepath.Join(dir, name)
	testutil.Must(t, os.MkdirAll(filepath.Dir(path), 0o755))
	testutil.Must(t, os.WriteFile(path, []byte(name), 0o644))
}

func TestForeignFilesAmongSnapshotsAreIgnored(t *testing.T) {
	t.Parallel()
	o := bootstrappedDirectory(t)
	dir := filepath.Join(o.Dir, snapshotDir)
	own, _, err := snapshotNames(dir)
	testutil.Must(t, err)
	for _, name := range []string{
		"backup.sema", "backup.tmp", "7-7-7", "7-7-7.tmp", // files
		"backups/a", "backups.tmp/a", "other/meta.json", "7-7/a", "7-7-7-7/a", "7-7-7.old/a", "07-7-7/a", "7-7-7.tmp.tmp/a",
		"2026-01-05/a", "2026-10-15/a", "2026-10-15.tmp/a", "15-10-2026/a", "10-15-2026/a",
	} {
		writeNestedFile(t, dir, name)
	}
	for _, name := range []string{"copy", own[0] + ".bak"} {
		testutil.Must(t, os.CopyFS(filepath.Join(dir, name), os.DirFS(filepath.Join(dir, own[0]))))
	}
	elsewhere, err := snapshotStore(tempDir(t), nullLogger)
	testutil.Must(t, err)
	newer := takeSnapshot(t, elsewhere, 9000)
	testutil.Must(t, os.Rename(filepath.Join(elsewhere.dir, newer), filepath.Join(dir, "newer")))
	foreign := describeTree(t, dir, own...)
	expectOwn := func(step string, own ...string) {
		t.Helper()
		if got := describeTree(t, dir, own...); !maps.Equal(got, foreign) {
			t.Fatalf("after %s: got %v, want %v", step, got, foreign)
		}
		store, err := snapshotStore(o.Dir, nullLogger)
		testutil.Must(t, err)
		metas, err := store.List()
		testutil.Must(t, err)
		if !slices.EqualFunc(metas, own, func(meta *raft.SnapshotMeta, id string) bool { return meta.ID == id }) {
			t.Fatalf("after %s: listed %v, want %v", step, metas, own)
		}
	}

	testutil.Must(t, Backup(t.Context(), o.Dir, io.Discard, nil))
	expectOwn("a backup", own...)

	writeNestedFile(t, dir, "1-5-1700000000000.tmp/state.bin")
	disk, err := Open(o)
	testutil.Must(t, err)
	expectOwn("a start", own...)
	second := takeSnapshot(t, disk, 9)
	expectOwn("a second snapshot", second, own[0])
	third := takeSnapshot(t, disk, 10)
	expectOwn("a third snapshot", third, second)
	testutil.Must(t, disk.Close())

	o.Short = func() bool { return true }
	disk, err = Open(o)
	testutil.Must(t, err)
	testutil.Must(t, disk.Close())
	expectOwn("a start on a full disk", third)

	testutil.Must(t, Convert(t.Context(), o.Dir, BoltDB, nil))
	expectOwn("a conversion", third)
}
