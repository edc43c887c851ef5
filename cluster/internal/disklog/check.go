package disklog

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"
)

// ReadOnlyLog is a verified, read-only view of a log on disk.
type ReadOnlyLog struct {
	dir     string
	table   contents
	last    uint64 // newest entry; 0 without any
	current *scan  // the segment that was read last
	codec   codec
}

// Check reads the whole log and verifies every checksum, without modifying anything. A torn append is
// not an error, and [Open] removes it; see [scan.torn]. Errors about a segment name its file.
func Check(dir string, store Store) (*ReadOnlyLog, error) {
	table, err := readTable(store)
	if err != nil {
		return nil, err
	}
	if len(table.Segments) == 0 {
		return nil, fmt.Errorf("%w: the segment table is empty", errDamaged)
	}
	r := &ReadOnlyLog{dir: dir, table: table}
	for i, info := range table.Segments {
		if i > 0 && info.BaseIndex != table.Segments[i-1].MaxIndex+1 {
			return nil, fmt.Errorf("%w: the segment table jumps from entry %d to entry %d",
				errDamaged, table.Segments[i-1].MaxIndex, info.BaseIndex)
		}
		s, err := readSegment(dir, info)
		if err != nil {
			return nil, err
		}
		switch isTail := i == len(table.Segments)-1; {
		case isTail != info.SealTime.IsZero():
			return nil, fmt.Errorf("%w: the segment table does not end with the open segment", errDamaged)
		case isTail:
			if _, err := s.torn(); err != nil {
				return nil, err
			}
			r.last = s.last()
			if r.last == 0 && i > 0 {
				r.last = info.BaseIndex - 1
			}
		default:
			if err := s.checkSealed(); err != nil {
				return nil, err
			}
		}
		r.current = s
	}
	if r.last < table.Floor {
		return nil, fmt.Errorf("segment %s ends at entry %d, but entry %d was written: later entries are lost",
			r.current.path, r.last, table.Floor)
	}
	return r, nil
}

// FirstIndex returns the index of the oldest entry, 0 if there is none.
func (r *ReadOnlyLog) FirstIndex() (uint64, error) {
	if r.last == 0 {
		return 0, nil
	}
	return r.table.Segments[0].MinIndex, nil
}

// LastIndex returns the index of the newest entry, 0 if there is none.
func (r *ReadOnlyLog) LastIndex() (uint64, error) { return r.last, nil }

// GetLog reads an entry. Read in ascending order, each segment is read only once.
func (r *ReadOnlyLog) GetLog(index uint64, entry *raft.Log) (err error) {
	if first, _ := r.FirstIndex(); index < first || index > r.last { // FirstIndex does not fail
		return raft.ErrLogNotFound
	}
	for _, info := range r.table.Segments {
		afterSegment := !info.SealTime.IsZero() && index > info.MaxIndex
		if index < info.BaseIndex || afterSegment {
			continue
		}
		if r.current.info.ID != info.ID {
			if r.current, err = readSegment(r.dir, info); err != nil {
				return err
			}
		}
		if index > r.current.last() {
			return errors.New("the log changed while it was being read")
		}
		if err := r.codec.Decode(r.current.entry(index), entry); err != nil {
			return fmt.Errorf("segment %s: %w", r.current.path, err)
		}
		return nil
	}
	return raft.ErrLogNotFound
}
