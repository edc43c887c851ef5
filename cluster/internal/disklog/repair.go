package disklog

import (
	"errors"
	"os"
	"slices"
	"time"

	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
)

// repair completes what a crash has interrupted. It overwrites a torn append with zeros, and starts
// the next segment if the last one is full. It refuses the same damage in the last segment as
// Check.
func (t *table) repair(o Options) error {
	if len(t.have.Segments) == 0 {
		return nil // the segment has no data yet
	}
	tail := t.have.Segments[len(t.have.Segments)-1]
	s, err := readSegment(t.dir, tail)
	if err != nil {
		return err
	}
	torn, err := s.torn()
	if err != nil {
		return err
	}
	if torn {
		o.Logger.Info("discarding an interrupted, unacknowledged append", "segment", s.path, "from", s.end, "bytes", s.writtenUpTo()-s.end)
	}
	if err := s.makeDurable(); err != nil {
		return err
	}
	if s.index == 0 {
		return nil
	}
	if t.lowOnSpace() {
		if err := t.removeCovered(o.Covered); err != nil {
			return err
		}
	}
	return t.CommitState(sealAndExtend(t.have, s, o.SegmentSize))
}

// removeCovered removes the segments whose entries all have an index of at most upto. It keeps the last
// segment.
func (t *table) removeCovered(upto uint64) error {
	rest := t.have.Segments
	for len(rest) > 1 && rest[0].MaxIndex <= upto {
		rest = rest[1:]
	}
	if len(rest) == len(t.have.Segments) {
		return nil
	}
	left := t.have
	left.Segments = rest
	if err := writeTable(t.store, left); err != nil {
		return err
	}
	t.have = left
	return t.removeUnlisted()
}

// makeDurable zeroes everything after the last complete append, so that it can never be mistaken for
// log data. It also rewrites and syncs that append, which may exist only in the page cache if the
// process was killed before its sync.
func (s *scan) makeDurable() error {
	f, err := os.OpenFile(s.path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	err = writeZeros(f, int64(s.end), int64(s.writtenUpTo()))
	if err == nil {
		_, err = f.WriteAt(s.data[s.begin:s.end], int64(s.begin))
	}
	return errors.Join(err, f.Sync(), f.Close())
}

// sealAndExtend returns the table with the last segment sealed and followed by a new one, as raft-wal
// would have written it without the crash.
func sealAndExtend(have contents, full *scan, limit uint32) types.PersistentState {
	now := time.Now()
	segments := slices.Clone(have.Segments)
	tail := &segments[len(segments)-1]
	tail.SealTime, tail.MaxIndex, tail.IndexStart = now, full.last(), full.index
	return types.PersistentState{NextSegmentID: have.NextSegmentID + 1, Segments: append(segments, types.SegmentInfo{
		ID: have.NextSegmentID, BaseIndex: full.last() + 1, MinIndex: full.last() + 1, Codec: codecID, CreateTime: now, SizeLimit: limit,
	})}
}

// removeUnlisted removes segments that are not in the table: those that were removed from the log,
// and those that were never used.
func (t *table) removeUnlisted() error {
	names, err := files{}.ListDir(t.dir)
	if err != nil {
		return err
	}
	listed := map[string]bool{reserveName: true}
	for _, info := range t.have.Segments {
		listed[segment.FileName(info)] = true
	}
	var errs []error
	for _, name := range names {
		if !listed[name] {
			errs = append(errs, files{}.Delete(t.dir, name))
		}
	}
	return errors.Join(errs...)
}
