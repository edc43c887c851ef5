package disklog

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"

	_ "github.com/semanode/sema/cluster/internal/disklog/stdlog" // restores the standard logger

	"github.com/semanode/sema/internal/lib/system/osfile"
)

// DefaultSegmentSize is the default size limit of a segment, in bytes. A new node uses one segment of
// disk space, and after a snapshot there is at most one segment more than the log needs.
const DefaultSegmentSize = 16 << 20

// Options configures [Open].
type Options struct {
	Dir         string       // only for segments; created if it is missing
	Store       Store        // has the table of segments; Open creates the table if there is none
	SegmentSize uint32       // of new segments; DefaultSegmentSize if zero
	Covered     uint64       // last index covered by a snapshot, or 0; entries up to it may be removed if space is short
	Logger      hclog.Logger // nil: nothing is logged
}

// Log is raft's log in segments. It implements [raft.LogStore] and
// [raft.MonotonicLogStore].
type Log struct {
	table *table
	// mu is held for writing while entries are removed and while the log is closed, because
	// raft-wal then closes files that readers may be about to use.
	mu     sync.RWMutex
	wal    *wal.WAL
	closed bool
}

var (
	_ raft.LogStore          = (*Log)(nil)
	_ raft.MonotonicLogStore = (*Log)(nil)
)

// Open opens a log for writing, or creates it if the store has no table. The store must be locked
// against other processes, which protects the segments, too. Open completes or removes what a crash
// has interrupted, and refuses damaged logs.
func Open(o Options) (*Log, error) {
	if o.SegmentSize == 0 {
		o.SegmentSize = DefaultSegmentSize
	}
	if o.Logger == nil {
		o.Logger = hclog.NewNullLogger()
	}
	if err := makeDir(o.Dir); err != nil {
		return nil, err
	}
	have, err := readTable(o.Store)
	if err != nil && !errors.Is(err, ErrNoTable) {
		return nil, err
	}
	t := &table{dir: o.Dir, store: o.Store, size: o.SegmentSize, have: have, opening: true}
	if err := errors.Join(t.removeUnlisted(), t.repair(o)); err != nil {
		return nil, err
	}
	w, err := wal.Open(o.Dir,
		wal.WithMetaStore(t),
		wal.WithSegmentFiler(filer{segment.NewFiler(o.Dir, files{t.prepare}), t}),
		wal.WithCodec(new(codec)),
		wal.WithSegmentSize(int(o.SegmentSize)),
		wal.WithLogger(o.Logger))
	if err != nil {
		return nil, err
	}
	t.opening = false
	l := &Log{table: t, wal: w}
	last, err := l.LastIndex()
	if err == nil && last < t.have.Floor {
		err = fmt.Errorf("%w: it ends at entry %d, but entry %d was written", errDamaged, last, t.have.Floor)
	}
	if err == nil {
		err = t.keepReserve()
	}
	if err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return l, nil
}

func makeDir(dir string) error {
	if _, err := os.Stat(dir); err == nil {
		return nil
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	return osfile.SyncDir(filepath.Dir(dir))
}

// filer supplies the codec and size of each segment. raft-wal does not store the codec, and assumes
// that all segments have the same size.
type filer struct {
	*segment.Filer
	table *table
}

func (f filer) Create(info types.SegmentInfo) (types.SegmentWriter, error) {
	f.table.mu.Lock()
	info.Codec, info.SizeLimit = codecID, f.table.limit(info)
	f.table.mu.Unlock()
	return f.Filer.Create(info)
}

// IsMonotonic implements [raft.MonotonicLogStore].
func (l *Log) IsMonotonic() bool { return true }

// FirstIndex implements [raft.LogStore].
func (l *Log) FirstIndex() (uint64, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if l.closed {
		return 0, wal.ErrClosed
	}
	return l.wal.FirstIndex()
}

// LastIndex implements [raft.LogStore].
func (l *Log) LastIndex() (uint64, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if l.closed {
		return 0, wal.ErrClosed
	}
	return l.wal.LastIndex()
}

// GetLog implements [raft.LogStore]. An entry that does not match its checksum is an
// error.
func (l *Log) GetLog(index uint64, entry *raft.Log) error {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if l.closed {
		return wal.ErrClosed
	}
	first, err := l.wal.FirstIndex()
	if err != nil {
		return err
	}
	if index < first { // raft-wal would still find it in the last segment
		return raft.ErrLogNotFound
	}
	err = l.wal.GetLog(index, entry)
	if err == nil && entry.Index != index {
		return fmt.Errorf("%w: expected entry %d, found entry %d", errDamaged, index, entry.Index)
	}
	return err
}

// StoreLog implements [raft.LogStore].
func (l *Log) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

// StoreLogs implements [raft.LogStore]. The indexes must be consecutive and, unless the log is
// empty, follow the last one.
func (l *Log) StoreLogs(entries []*raft.Log) error {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if l.closed {
		return wal.ErrClosed
	}
	return l.withCause(l.wal.StoreLogs(entries))
}

// DeleteRange implements [raft.LogStore]. It removes entries from the beginning or the end of the
// log only.
func (l *Log) DeleteRange(from, to uint64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return wal.ErrClosed
	}
	return l.withCause(l.wal.DeleteRange(from, to))
}

// withCause returns the underlying cause of err, if there is one. When raft-wal cannot create the next
// segment, it reports only that the last one is sealed.
func (l *Log) withCause(err error) error {
	if err == nil {
		return nil
	}
	if cause := l.table.failure(); cause != nil {
		return cause
	}
	return err
}

// Close closes the log, but not its store. It first records the last index there, so that a later
// loss is noticed. It may be called more than once.
func (l *Log) Close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return nil
	}
	l.closed = true
	last, err := l.wal.LastIndex()
	if err == nil {
		err = l.table.raiseFloor(last)
	}
	return errors.Join(err, l.wal.Close(), l.table.discard())
}
