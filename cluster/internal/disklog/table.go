package disklog

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"sync"

	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
)

// Store keeps the table of segments. When Set returns without an error, the value is on disk. After
// a crash, a value is either the old or the new one.
type Store interface {
	Get(key []byte) ([]byte, error)
	Set(key, value []byte) error
}

// TableKey is the key of the table in a [Store].
var TableKey = []byte("LogSegments")

var (
	// ErrNoTable means that the store has no table: either there never was a log here, or the store
	// was replaced.
	ErrNoTable = errors.New("the segment table is missing")
	errDamaged = errors.New("the log is damaged")
)

// contents is the segment table as it is stored.
type contents struct {
	Format        int
	NextSegmentID uint64
	// Floor is an index that the log is known to have reached, or 0. If the log ends before it, entries
	// were lost.
	Floor    uint64
	Segments []types.SegmentInfo
}

const tableFormat = 1

func readTable(store Store) (contents, error) {
	data, err := store.Get(TableKey)
	if err != nil && err.Error() != keyNotFound {
		return contents{}, err
	}
	if len(data) == 0 {
		return contents{}, ErrNoTable
	}
	if len(data) < 4 || crc32.Checksum(data[4:], castagnoli) != binary.LittleEndian.Uint32(data) {
		return contents{}, fmt.Errorf("%w: checksum mismatch in the segment table", errDamaged)
	}
	var c contents
	if err := json.Unmarshal(data[4:], &c); err != nil {
		return c, fmt.Errorf("%w: segment table: %w", errDamaged, err)
	}
	if c.Format != tableFormat {
		return c, fmt.Errorf("the segment table has format %d (this build supports %d): use the semanode version that wrote it",
			c.Format, tableFormat)
	}
	return c, nil
}

// keyNotFound is the error text of stores for a missing key. Raft compares the text, too.
const keyNotFound = "not found"

func writeTable(store Store, c contents) error {
	c.Format = tableFormat
	body, err := json.Marshal(c)
	if err != nil {
		return err
	}
	return store.Set(TableKey, append(binary.LittleEndian.AppendUint32(nil, crc32.Checksum(body, castagnoli)), body...))
}

// table implements what raft-wal calls its metadata store. raft-wal does not call it concurrently.
type table struct {
	dir       string
	store     Store
	size      uint32                      // segment size if there is enough space
	readSpace func() (free, total uint64) // of the disk; [Room] if nil

	opening bool // while the log is opened

	mu   sync.Mutex // guards the fields below
	have contents
	err  error // why the log cannot be used any more
	next *preallocation
}

var _ types.MetaStore = (*table)(nil)

func (t *table) Load(string) (types.PersistentState, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return types.PersistentState{NextSegmentID: t.have.NextSegmentID, Segments: t.have.Segments}, nil
}

// CommitState first creates the new segment, if there is one, and then stores the table. So every
// segment in the table exists.
func (t *table) CommitState(s types.PersistentState) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.err == nil {
		t.err = t.commit(s)
	}
	return t.err
}

func (t *table) commit(s types.PersistentState) error {
	next := contents{NextSegmentID: s.NextSegmentID, Floor: t.have.Floor, Segments: s.Segments}
	for i := range next.Segments {
		info := &next.Segments[i]
		info.Codec, info.SizeLimit = codecID, t.limit(*info) // see [filer]
	}
	if n := len(s.Segments); n > 0 && s.Segments[n-1].ID >= t.have.NextSegmentID {
		tail := &next.Segments[n-1]
		var err error
		if tail.SizeLimit, err = t.makeSegment(segment.FileName(*tail), tail.SizeLimit); err != nil {
			return err
		}
		next.Floor = 0 // unless the log continues before it
		if n > 1 {
			next.Floor = tail.BaseIndex - 1
		}
	}
	if err := writeTable(t.store, next); err != nil {
		return err
	}
	t.have = next
	return nil
}

func (t *table) prepare() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.next == nil && t.err == nil {
		t.next = preallocate(t.dir, t.segmentSize(t.size))
	}
}

// discard removes the file of the next segment, if there is one. It is called when the log is
// closed.
func (t *table) discard() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	defer func() { t.next = nil }()
	return t.next.discard()
}

// raiseFloor records that the log has reached an index.
func (t *table) raiseFloor(floor uint64) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.err != nil || floor <= t.have.Floor {
		return nil
	}
	next := t.have
	next.Floor = floor
	t.err = writeTable(t.store, next)
	return t.err
}

// failure returns why the log cannot be used any more, or nil.
func (t *table) failure() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.err
}

// errNotHere is returned by the stable store methods that raft-wal requires. Raft's term and vote are
// stored elsewhere.
var errNotHere = errors.New("term and vote are not stored in the WAL")

func (*table) GetStable([]byte) ([]byte, error) { return nil, errNotHere }

func (*table) SetStable(_, _ []byte) error { return errNotHere }

// Close implements [types.MetaStore]. It does nothing, as the store belongs to the caller.
func (*table) Close() error { return nil }
