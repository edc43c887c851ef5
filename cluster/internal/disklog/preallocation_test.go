package disklog

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema/internal/testutil"
)

// keys is a key-value store in memory.
type keys map[string][]byte

func (k keys) Get(key []byte) ([]byte, error) { return k[string(key)], nil }
func (k keys) Set(key, value []byte) error    { k[string(key)] = value; return nil }

const entrySize = 30_000

// fill appends entries until done returns true.
func fill(t *testing.T, l *Log, from uint64, done func() bool) (next uint64) {
	t.Helper()
	for most := from + 1000; !done(); from++ {
		if from == most {
			t.Fatal("the condition is still false after 1000 entries")
		}
		if err := l.StoreLog(&raft.Log{Index: from, Term: 1, Data: make([]byte, entrySize)}); err != nil {
			t.Fatal(err)
		}
	}
	return from
}

func (t *table) preparing() *preallocation {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.next
}

func mustStat(t *testing.T, path string) os.FileInfo {
	t.Helper()
	info, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	return info
}

// A new segment uses the file that was allocated in advance.
func TestNextSegmentIsPreallocated(t *testing.T) {
	testutil.Slow(t)
	dir := filepath.Join(t.TempDir(), "wal")
	l, err := Open(Options{Dir: dir, Store: keys{}, SegmentSize: 4 << 20})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	index := fill(t, l, 1, func() bool { return l.table.preparing() != nil })
	next := l.table.preparing()
	<-next.made
	made := mustStat(t, next.path)
	if written := int64(index) * entrySize; written < made.Size()/2 || written > made.Size()*6/10 {
		t.Errorf("preallocation began after %d of %d bytes, want about half", written, made.Size())
	}
	index = fill(t, l, index, func() bool { return l.table.preparing() != next })
	fill(t, l, index, func() bool { return l.table.preparing() != nil }) // until the log uses that segment and has half filled it
	paths, err := filepath.Glob(filepath.Join(dir, "*.wal"))
	if err != nil || len(paths) != 2 {
		t.Fatalf("segments %v, %v", paths, err)
	}
	if !os.SameFile(made, mustStat(t, paths[1])) {
		t.Error("the next segment does not use the preallocated file")
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(next.path); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("Close did not remove the preallocated file: %v", err)
	}
}

// If a segment cannot be allocated in advance, the log tries again when it needs the segment. Only
// then is it an error.
func TestPreallocationFails(t *testing.T) {
	tab := &table{dir: filepath.Join(t.TempDir(), "gone"), store: keys{}, size: 512}
	tab.prepare()
	if _, err := tab.makeSegment("a", 512); !errors.Is(err, os.ErrNotExist) {
		t.Fatalf("missing directory: got %v, want ErrNotExist", err)
	}
	if err := os.Mkdir(tab.dir, 0o700); err != nil {
		t.Fatal(err)
	}
	failed := &preallocation{made: make(chan struct{}), hurry: make(chan struct{}), limit: 512, err: errNotSynced}
	close(failed.made)
	tab.next = failed
	if _, err := tab.makeSegment("a", 512); !errors.Is(err, errNotSynced) {
		t.Errorf("after a failed sync: got %v, want errNotSynced", err)
	}
	if _, err := tab.makeSegment("a", 512); err != nil {
		t.Fatal(err)
	}
	if size := mustStat(t, filepath.Join(tab.dir, "a")).Size(); size != 1<<10 {
		t.Errorf("unexpected file size %d", size)
	}
}
