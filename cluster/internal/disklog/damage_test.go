package disklog_test

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema/cluster/internal/disklog"
	"github.com/semanode/sema/internal/testutil"
)

// The test flips one bit of a log, or zeroes one sector. If the log was closed, opening it must fail
// with an error that names the file. If the process was killed, a zeroed sector looks like a torn
// write. It may then cost the last append, and the previous one if that ends in the same sector, but
// nothing else.
func TestDamagedSegmentIsRejected(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	const appendSize = 1700 // at most
	d := newDisk(t)
	l := d.mustOpen(t)
	var want []*raft.Log
	for i := range uint64(90) { // two segments and a bit
		want = append(want, entry(i+1, 1, 1600))
		store(t, l, want[i:])
	}
	waitForNextSegment(t, l)
	killed := d.image(t)
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	if n := len(d.segments(t)); n != 3 {
		t.Fatalf("%d segments", n)
	}
	r := newRand(t)
	for i, path := range d.segments(t) {
		whole := read(t, path)
		written := len(bytes.TrimRight(whole, "\x00"))
		for range *runs {
			at := r.IntN(written)
			damaged := bytes.Clone(whole)
			damaged[at] ^= 1 << r.IntN(8)
			write(t, path, damaged)
			expectRefused(t, d, path, "segment")
			write(t, killed.segments(t)[i], damaged)
			expectRefused(t, killed, killed.segments(t)[i], "segment")

			from := at - at%sector
			damaged = bytes.Clone(whole)
			clear(damaged[from : from+sector])
			write(t, path, damaged)
			expectRefused(t, d, path, "segment")
			write(t, killed.segments(t)[i], damaged)
			if reading, err := disklog.Check(killed.dir, killed); err == nil {
				last, _ := reading.LastIndex() // cannot fail
				expectEntries(t, reading, want[:last])
				if lost := len(want) - int(last); lost > 2 || from+sector <= written-lost*appendSize {
					t.Fatalf("zeros at byte %d of %d cost %d appends", from, written, lost)
				}
			}
		}
		write(t, path, whole)
		write(t, killed.segments(t)[i], whole)
	}
	expectEntries(t, check(t, d), want)
	expectEntries(t, check(t, killed), want)
}

// The test removes or replaces each segment, and damages or removes the table.
func TestMissingSegmentOrTableIsRejected(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	d := newDisk(t)
	l := d.mustOpen(t)
	for i := range uint64(90) {
		store(t, l, []*raft.Log{entry(i+1, 1, 1600)})
	}
	waitForNextSegment(t, l)
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	for i := range d.segments(t) {
		t.Run(fmt.Sprintf("segment %d", i), func(t *testing.T) {
			d := d.image(t)
			path := d.segments(t)[i]
			remove(t, path)
			expectRefused(t, d, path, "missing")
		})
		t.Run(fmt.Sprintf("segment %d replaced", i), func(t *testing.T) {
			d := d.image(t)
			paths := d.segments(t)
			write(t, paths[i], read(t, paths[(i+1)%3]))
			expectRefused(t, d, paths[i], "segment")
		})
	}
	t.Run("the table is damaged", func(t *testing.T) {
		d := d.image(t)
		for key, value := range d.keys {
			d.keys[key] = bytes.Replace(value, []byte(`"MinIndex":1,`), []byte(`"MinIndex":2,`), 1)
		}
		if _, err := disklog.Check(d.dir, d); err == nil || !strings.Contains(err.Error(), "segment table") {
			t.Error(err)
		}
		if _, err := d.open(); err == nil {
			t.Error("Open succeeded, want an error")
		}
	})
	t.Run("there is no table", func(t *testing.T) {
		d := d.image(t)
		clear(d.keys)
		if _, err := disklog.Check(d.dir, d); err == nil || !strings.Contains(err.Error(), "segment table is missing") {
			t.Error(err)
		}
	})
}
