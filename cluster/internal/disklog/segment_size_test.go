package disklog

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/hashicorp/raft-wal/segment"

	"github.com/semanode/sema/internal/testutil"
)

// New segments are smaller when free space is short, and keep their size when the log is reopened.
func TestSegmentsShrinkWhenSpaceIsShort(t *testing.T) {
	testutil.Slow(t)
	const size, free = 4 << 20, 2 << 20
	dir := filepath.Join(t.TempDir(), "wal")
	store := keys{}
	l, err := Open(Options{Dir: dir, Store: store, SegmentSize: size})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	l.table.mu.Lock()
	l.table.readSpace = func() (uint64, uint64) { return free, 1 << 30 }
	l.table.mu.Unlock()
	if need := l.Needs(1 << 30); need != 2*uint64(fileLength(size)) {
		t.Errorf("the next two segments take %d bytes", need)
	}
	if need := l.Needs(16 << 20); need != 2*uint64(fileLength(1<<20)) {
		t.Errorf("on a small disk the next two segments take %d bytes", need)
	}
	segments := func() int {
		l.table.mu.Lock()
		defer l.table.mu.Unlock()
		return len(l.table.have.Segments)
	}
	last := fill(t, l, 1, func() bool { return segments() == 4 }) - 1
	sizes := func(c contents) (all []uint32) {
		for _, info := range c.Segments {
			all = append(all, info.SizeLimit)
			if length := mustStat(t, filepath.Join(dir, segment.FileName(info))).Size(); length < fileLength(info.SizeLimit) {
				t.Errorf("a file of %d bytes for a segment of %d", length, info.SizeLimit)
			}
		}
		return all
	}
	for i, limit := range sizes(l.table.have) {
		if want := uint32(size); i > 0 {
			if want = free / 4; limit != want {
				t.Errorf("segment %d has size %d, want %d", i, limit, want)
			}
		}
	}
	if freed := l.Freed(last); freed < size || l.Freed(0) != 0 {
		t.Errorf("Freed = %d, want at least one segment", freed)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	if l, err = Open(Options{Dir: dir, Store: store, SegmentSize: size}); err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	for i := uint64(1); i <= last; i++ {
		if err := l.GetLog(i, new(raft.Log)); err != nil {
			t.Fatalf("entry %d: %v", i, err)
		}
	}
	fill(t, l, last+1, func() bool { return segments() == 6 })
	if now := sizes(l.table.have); now[1] != free/4 || now[5] != size {
		t.Errorf("unexpected sizes after reopening: %d", now)
	}
}

// Segments that a snapshot covers can be removed to free space. Later ones remain.
func TestRemoveCoveredKeepsLaterEntries(t *testing.T) {
	testutil.Slow(t)
	dir := filepath.Join(t.TempDir(), "wal")
	store := keys{}
	l, err := Open(Options{Dir: dir, Store: store, SegmentSize: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	last := fill(t, l, 1, func() bool { return l.Freed(1000) > uint64(3*fileLength(1<<20)) }) - 1
	covered := l.table.have.Segments[2].MaxIndex
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	have, err := readTable(store)
	if err != nil {
		t.Fatal(err)
	}
	tab := &table{dir: dir, store: store, have: have}
	if err := errors.Join(tab.removeCovered(0), tab.removeCovered(covered)); err != nil {
		t.Fatal(err)
	}
	if files, err := filepath.Glob(filepath.Join(dir, "*.wal")); err != nil || len(files) != len(have.Segments)-3 {
		t.Errorf("unexpected remaining segments: %v, %v", files, err)
	}
	r, err := Check(dir, store)
	if err != nil {
		t.Fatal(err)
	}
	if first, _ := r.FirstIndex(); first != covered+1 || r.last != last {
		t.Errorf("got entries %d to %d, want %d to %d", first, r.last, covered+1, last)
	}
	if l, err = Open(Options{Dir: dir, Store: store, SegmentSize: 1 << 20}); err != nil {
		t.Fatal(err)
	}
	fill(t, l, last+1, func() bool { return l.Freed(1000) > uint64(3*fileLength(1<<20)) })
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
}

// A log that failed on a full disk can be reopened once while the disk is still full.
func TestReserveIsUsedOnce(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "wal")
	store := keys{}
	l, err := Open(Options{Dir: dir, Store: store, SegmentSize: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	tab := &table{dir: dir, store: store, size: 1 << 20, opening: true}
	if limit := tab.useReserve(filepath.Join(dir, "a.wal")); limit != reserveLimit {
		t.Errorf("the reserve is a segment of %d bytes", limit)
	}
	if size := mustStat(t, filepath.Join(dir, "a.wal")).Size(); size != fileLength(reserveLimit) {
		t.Errorf("unexpected file size %d", size)
	}
	if limit := tab.useReserve(filepath.Join(dir, "b.wal")); limit != 0 {
		t.Error("the reserve was used twice")
	}
	tab.readSpace = func() (free, size uint64) { return 1 << 20, 1 << 30 }
	if err := tab.keepReserve(); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(filepath.Join(dir, reserveName)); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("a reserve was created although space is short: %v", err)
	}
	tab.readSpace = nil
	if err := tab.keepReserve(); err != nil {
		t.Fatal(err)
	}
	mustStat(t, filepath.Join(dir, reserveName))
}
