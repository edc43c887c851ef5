package disklog_test

import (
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema/cluster/internal/disklog"
	"github.com/semanode/sema/internal/testutil"
)

const sector = 512

// tornWrite returns a file as a power failure during a write may leave it. Each sector is new with
// probability keep, and old otherwise.
func tornWrite(r *rand.Rand, keep float64, before, after []byte) []byte {
	torn := append([]byte(nil), before...)
	torn = append(torn, after[len(before):]...)
	for from := 0; from < len(before); from += sector {
		if to := min(from+sector, len(before)); r.Float64() < keep {
			copy(torn[from:to], after[from:to])
		}
	}
	return torn
}

// The test repeatedly simulates a power failure during an append. Acknowledged entries must survive,
// the append must be atomic, and the log must remain usable.
func TestPowerCuts(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	r := newRand(t)
	d := newDisk(t)
	var want []*raft.Log
	last := uint64(0)
	kept := 0
	gone := 0
	for cut := range 10 + 2**runs {
		l := d.mustOpen(t)
		expectEntries(t, l, want)
		for range r.IntN(4) {
			entries := batch(last, 1, 1+r.IntN(5), r.IntN(4000))
			store(t, l, entries)
			want = append(want, entries...)
			last += uint64(len(entries))
		}
		if n := len(want) - 60; n > 0 {
			if err := l.DeleteRange(want[0].Index, want[n-1].Index); err != nil {
				t.Fatal(err)
			}
			want = want[n:]
		}
		waitForNextSegment(t, l)
		crashed := d.image(t)
		entries := batch(last, 1, 1+r.IntN(5), r.IntN(4000))
		path := d.tail(t)
		before := read(t, path)
		store(t, l, entries)
		keep := r.Float64()
		if cut < 2 { // both outcomes occur, whatever the seed
			keep = float64(cut)
		}
		write(t, filepath.Join(crashed.dir, filepath.Base(path)), tornWrite(r, keep, before, read(t, path)))
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
		d = crashed
		reading := check(t, d)
		if got, _ := reading.LastIndex(); got == last {
			gone++
		} else {
			kept++
			want = append(want, entries...)
			last += uint64(len(entries))
		}
		expectEntries(t, reading, want)
	}
	if t.Logf("%d interrupted appends: %d kept, %d lost", kept+gone, kept, gone); gone == 0 || kept == 0 {
		t.Error("want both kept and lost appends")
	}
}

// waitForNextSegment waits until a full segment has a successor. raft-wal creates that in the
// background, and DeleteRange waits for it.
func waitForNextSegment(t *testing.T, l *disklog.Log) {
	t.Helper()
	if last, err := l.LastIndex(); err != nil {
		t.Fatal(err)
	} else if err := l.DeleteRange(last+1, last+1); err != nil {
		t.Fatal(err)
	}
}

// The power fails when a segment is full, and the next one does not exist yet, or is not in the
// table yet.
func TestCutBetweenSegments(t *testing.T) {
	t.Parallel()
	d := newDisk(t)
	l := d.mustOpen(t)
	store(t, l, batch(0, 1, 1, 100))
	table := d.image(t).keys
	want := append(batch(0, 1, 1, 100), batch(1, 1, 3, segmentSize/2)...)
	store(t, l, want[1:])
	waitForNextSegment(t, l)
	for name, crash := range map[string]func(*disk){
		"missing":    func(d *disk) { remove(t, d.tail(t)) },
		"unlisted":   func(*disk) {},
		"incomplete": func(d *disk) { write(t, d.tail(t), nil) },
	} {
		t.Run(name, func(t *testing.T) {
			d := d.image(t)
			d.keys = maps.Clone(table)
			crash(d)
			expectEntries(t, check(t, d), want)
			l := d.mustOpen(t)
			expectEntries(t, l, want)
			more := batch(4, 1, 1, 100)
			store(t, l, more)
			expectEntries(t, l, append(want[:4:4], more...))
			if n := len(d.segments(t)); n != 2 {
				t.Errorf("%d segments, want 2", n)
			}
		})
	}
}

// The test truncates the last segment of a closed log at many offsets. Opening the log must fail,
// because acknowledged entries are missing. A power failure cannot cause this, because the file had its
// full length before anything was written.
func TestTruncatedSegment(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	d := newDisk(t)
	l := d.mustOpen(t)
	store(t, l, batch(0, 1, 5, 100))
	store(t, l, batch(5, 1, 5, 100))
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	path := d.tail(t)
	whole := read(t, path)
	for n := 0; n < 2000; n += testutil.Scale(56, 8) {
		for _, garbage := range []string{"", "garbage behind it"} {
			write(t, path, append(whole[:n:n], garbage...))
			expectRefused(t, d, path, "is truncated")
		}
	}
	write(t, path, whole)
	expectEntries(t, check(t, d), batch(0, 1, 10, 100))
}

// Data after the last entry that no append can have written is damage.
func TestTrailingGarbageIsRejected(t *testing.T) {
	t.Parallel()
	r := newRand(t)
	d := newDisk(t)
	l := d.mustOpen(t)
	want := batch(0, 1, 5, 100)
	store(t, l, want)
	path := d.tail(t)
	whole := read(t, path)
	end := len(strings.TrimRight(string(whole), "\x00"))
	end += (8 - end%8) % 8
	for range *runs {
		crashed := d.image(t)
		damaged := append([]byte(nil), whole...)
		for i := range 1 + r.IntN(2000) {
			damaged[end+i] = byte(1 + r.IntN(255))
		}
		path := filepath.Join(crashed.dir, filepath.Base(path))
		write(t, path, damaged)
		expectRefused(t, crashed, path, "damaged")
	}
}

// expectRefused fails the test unless Check rejects the log with an error that names the file. For the
// last segment, which is the only one that Open reads, Open must fail too.
func expectRefused(t *testing.T, d *disk, path, want string) {
	t.Helper()
	_, err := disklog.Check(d.dir, d)
	if err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), path) {
		t.Fatalf("check: %v, want one with %q and %s", err, want, path)
	}
	if paths := d.segments(t); path < paths[len(paths)-1] {
		return
	}
	l, err := d.open()
	if err == nil {
		_ = l.Close()
		t.Fatal("Open succeeded, want an error")
	}
}

func read(t testing.TB, path string) []byte {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func write(t testing.TB, path string, data []byte) {
	t.Helper()
	if err := os.WriteFile(path, data, 0o600); err != nil {
		t.Fatal(err)
	}
}

func remove(t testing.TB, path string) {
	t.Helper()
	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
}
