package disklog_test

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/metadb"
	"github.com/hashicorp/raft-wal/types"
)

// The test demonstrates the raft-wal problems that this package works around. If a case fails, the
// library has been fixed, and the workaround can be removed.
func TestRaftWALNeedsWorkarounds(t *testing.T) {
	t.Parallel()
	for name, found := range map[string]func(*testing.T){
		"power failure at a full segment makes the log read-only": fullAndCut,
		"missing segment is recreated empty":                      missingSegment,
		"bit flip in the first frame loses the segment":           bitInFrame,
		"bit flip in the last append loses it":                    bitInLast,
		"bit flip in an entry is not detected":                    bitInEntry,
		"remains of two torn appends become log entries":          twoPowerCuts,
	} {
		t.Run(name, func(t *testing.T) { t.Parallel(); found(t) })
	}
}

func openLibrary(t *testing.T, dir string, meta types.MetaStore) *wal.WAL {
	t.Helper()
	w, err := wal.Open(dir, wal.WithSegmentSize(segmentSize), wal.WithMetaStore(meta))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = w.Close() })
	return w
}

// damagedLibrary opens a log of three appends whose file was changed.
func damagedLibrary(t *testing.T, change func(data []byte, end int)) *wal.WAL {
	t.Helper()
	dir := t.TempDir()
	w := openLibrary(t, dir, new(metadb.BoltMetaDB))
	for i := range uint64(3) {
		if err := w.StoreLog(entry(i+1, 1, 100)); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	path := onlySegment(t, dir)
	data := read(t, path)
	change(data, len(bytes.TrimRight(data, "\x00")))
	write(t, path, data)
	return openLibrary(t, dir, new(metadb.BoltMetaDB))
}

func onlySegment(t *testing.T, dir string) string {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(dir, "*.wal"))
	if err != nil || len(paths) != 1 {
		t.Fatalf("%v, %v", paths, err)
	}
	return paths[0]
}

func hasLast(t *testing.T, w *wal.WAL, want uint64) {
	t.Helper()
	if last, err := w.LastIndex(); err != nil || last != want {
		t.Fatalf("LastIndex = %d, %v, want %d", last, err, want)
	}
}

// failingMeta is a metadata store whose writes fail on demand.
type failingMeta struct {
	*metadb.BoltMetaDB
	failing bool
}

func (m *failingMeta) CommitState(s types.PersistentState) error {
	if m.failing {
		return errors.New("power failure")
	}
	return m.BoltMetaDB.CommitState(s)
}

func fullAndCut(t *testing.T) {
	dir := t.TempDir()
	meta := &failingMeta{BoltMetaDB: new(metadb.BoltMetaDB)}
	w := openLibrary(t, dir, meta)
	if err := w.StoreLog(entry(1, 1, 100)); err != nil {
		t.Fatal(err)
	}
	meta.failing = true
	if err := w.StoreLog(entry(2, 1, segmentSize)); err != nil {
		t.Fatal(err)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		w = openLibrary(t, dir, new(metadb.BoltMetaDB))
		hasLast(t, w, 2)
		if err := w.StoreLog(entry(3, 1, 100)); !errors.Is(err, wal.ErrSealed) {
			t.Fatal(err)
		}
		if err := w.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

func missingSegment(t *testing.T) {
	dir := t.TempDir()
	w := openLibrary(t, dir, new(metadb.BoltMetaDB))
	if err := w.StoreLog(entry(1, 1, 100)); err != nil {
		t.Fatal(err)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	remove(t, onlySegment(t, dir))
	hasLast(t, openLibrary(t, dir, new(metadb.BoltMetaDB)), 0)
}

func bitInFrame(t *testing.T) {
	hasLast(t, damagedLibrary(t, func(data []byte, _ int) { data[32] ^= 8 }), 0)
}

func bitInLast(t *testing.T) {
	hasLast(t, damagedLibrary(t, func(data []byte, end int) { data[end-60] ^= 8 }), 2)
}

func bitInEntry(t *testing.T) {
	w := damagedLibrary(t, func(data []byte, _ int) { data[80] ^= 8 })
	hasLast(t, w, 3)
	var got raft.Log
	if err := w.GetLog(1, &got); err != nil || bytes.Equal(got.Data, entry(1, 1, 100).Data) {
		t.Fatalf("%+v, %v", got, err)
	}
}

// twoPowerCuts tears two appends. The first is long, and its tail remains in the file after later
// appends. The second ends exactly where an entry of that tail begins.
func twoPowerCuts(t *testing.T) {
	dir := t.TempDir()
	w := openLibrary(t, dir, new(metadb.BoltMetaDB))
	if err := w.StoreLog(entry(1, 1, 100)); err != nil {
		t.Fatal(err)
	}
	path := onlySegment(t, dir)
	var long []*raft.Log
	for i := range uint64(20) {
		long = append(long, entry(i+2, 1, 1000))
	}
	if err := w.StoreLogs(long); err != nil {
		t.Fatal(err)
	}
	torn := read(t, path)
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	clear(torn[1024:1536])
	write(t, path, torn)

	w = openLibrary(t, dir, new(metadb.BoltMetaDB))
	hasLast(t, w, 1)
	if err := w.StoreLog(entry(2, 2, 1000)); err != nil {
		t.Fatal(err)
	}
	before := read(t, path)
	if err := w.StoreLog(entry(3, 2, 984)); err != nil { // with its two commit records it is as long as two entries
		t.Fatal(err)
	}
	torn = read(t, path)
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	copy(torn[1536:2048], before[1536:2048])
	if err := os.WriteFile(path, torn, 0o600); err != nil {
		t.Fatal(err)
	}

	w = openLibrary(t, dir, new(metadb.BoltMetaDB))
	hasLast(t, w, 3) // a remainder of the first cut, which was never acknowledged
	var got raft.Log
	if err := w.GetLog(3, &got); err != nil || bytes.Equal(got.Data, entry(3, 2, 984).Data) {
		t.Fatalf("%+v, %v", got, err)
	}
}
