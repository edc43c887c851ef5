package disklog

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"

	"github.com/hashicorp/raft-wal/types"

	"github.com/semanode/sema/internal/lib/system/errno"
	"github.com/semanode/sema/internal/lib/system/osfile"
)

// Segments are smaller on a small or nearly full disk. That lets the log keep growing and leaves space
// for a snapshot, after which the log can be truncated.

// smallestSegment is the minimum segment size, unless Options sets a smaller one.
const smallestSegment = 64 << 10

// fileLength returns the length of the file for a segment of this size.
func fileLength(limit uint32) int64 { return int64(limit) + min(int64(limit), slack) }

// usualSize returns the segment size for a disk with enough space: the requested one, but no more
// than a sixteenth of the disk.
func usualSize(limit uint32, disk uint64) uint32 {
	if disk == 0 {
		return limit
	}
	return uint32(min(uint64(limit), max(smallestSegment, disk/16)))
}

// segmentSize returns the size of the next segment: the usual one if there is space for two of
// those, and otherwise a quarter of the free space.
func (t *table) segmentSize(limit uint32) uint32 {
	free, size := t.diskSpace()
	limit = usualSize(limit, size)
	if size == 0 || free >= uint64(2*fileLength(limit)) {
		return limit
	}
	return min(limit, max(smallestSegment, uint32(free/4)))
}

// lowOnSpace reports whether there is no space for two segments of the usual size.
func (t *table) lowOnSpace() bool {
	_, size := t.diskSpace()
	return t.segmentSize(t.size) < usualSize(t.size, size)
}

func (t *table) diskSpace() (free, size uint64) {
	if t.readSpace != nil {
		return t.readSpace()
	}
	return Room(t.dir)
}

// makeSegment creates a segment's file, fills it with zeros, and syncs it and its directory. It returns
// the segment's size. If the disk fills up meanwhile, it tries a smaller size.
func (t *table) makeSegment(name string, limit uint32) (uint32, error) {
	path := filepath.Join(t.dir, name)
	made, err := t.next.renameTo(path)
	if made {
		limit = t.next.limit
	}
	t.next = nil
	if !made && err == nil {
		limit = t.segmentSize(limit)
		err = makeZeros(path, fileLength(limit), noPause)
		for isFull(err) && limit > smallestSegment {
			limit = max(smallestSegment, limit/4)
			err = makeZeros(path, fileLength(limit), noPause)
		}
	}
	if t.opening && isFull(err) {
		if reserved := t.useReserve(path); reserved > 0 {
			limit = reserved
			err = nil
		}
	}
	if err != nil {
		return 0, fmt.Errorf("cannot create segment %s: %w", path, err)
	}
	return limit, osfile.SyncDir(t.dir)
}

// The reserve is a small segment that is created in advance. It lets a log that failed on a full disk
// open again while the disk is still full, so that locks can be released, for example.
const (
	reserveName  = "reserve"
	reserveLimit = 256 << 10
)

// keepReserve creates the reserve if there is none and the disk has enough space.
func (t *table) keepReserve() error {
	path := filepath.Join(t.dir, reserveName)
	if _, err := os.Stat(path); err == nil || t.lowOnSpace() {
		return nil
	}
	err := makeZeros(path+unfinished, fileLength(min(t.size, reserveLimit)), noPause)
	if isFull(err) {
		return nil
	}
	if err == nil {
		err = osfile.Rename(path+unfinished, path)
	}
	return errors.Join(err, osfile.SyncDir(t.dir))
}

const unfinished = ".tmp"

// useReserve renames the reserve to a segment, and returns its size, 0 if there is no reserve.
func (t *table) useReserve(path string) uint32 {
	reserve := filepath.Join(t.dir, reserveName)
	data, err := os.ReadFile(reserve)
	if err != nil || len(data) < 2*smallestSegment || len(data) > int(fileLength(reserveLimit)) || !allZero(data) {
		return 0
	}
	if err := osfile.Rename(reserve, path); err != nil {
		return 0
	}
	return uint32(len(data) / 2)
}

func noPause() error { return nil }

// isFull reports whether an error only means that there was no space.
func isFull(err error) bool {
	noSpace := errno.Is(err, syscall.ENOSPC) || errno.Is(err, syscall.EDQUOT)
	return noSpace && !errors.Is(err, errNotSynced)
}

// limit returns the size of an existing segment, which may be smaller than raft-wal assumes. The caller
// must hold mu.
func (t *table) limit(info types.SegmentInfo) uint32 {
	for _, have := range t.have.Segments {
		if have.ID == info.ID {
			return have.SizeLimit
		}
	}
	return info.SizeLimit
}

// Needs returns how many bytes the log will soon need on a disk of this size: for the next segment,
// unless it exists, and for the one after it.
func (l *Log) Needs(disk uint64) uint64 {
	l.table.mu.Lock()
	defer l.table.mu.Unlock()
	segment := uint64(fileLength(usualSize(l.table.size, disk)))
	if l.table.next.available() {
		return segment
	}
	return 2 * segment
}

// Freed returns how much space removing the entries up to an index will free.
func (l *Log) Freed(upto uint64) uint64 {
	l.table.mu.Lock()
	defer l.table.mu.Unlock()
	var sum uint64
	for _, info := range l.table.have.Segments {
		if !info.SealTime.IsZero() && info.MaxIndex <= upto {
			sum += uint64(fileLength(info.SizeLimit))
		}
	}
	return sum
}
