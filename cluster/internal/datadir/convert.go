package datadir

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/semanode/sema/cluster/internal/consensus"
	"github.com/semanode/sema/cluster/internal/disklog"
	"github.com/semanode/sema/internal/lib/system/osfile"
)

// convertBatch is how many entries are copied at a time.
const convertBatch = 512

// Convert moves the log of a stopped node to another log store. It writes the new log next to the old
// one, reads it back, and compares every entry. Replacing node.json then commits the conversion, and
// the old log is removed. If a conversion is interrupted, the next conversion or node start removes its
// remains.
//
// If progress is not nil, it is called periodically with the number of entries written or verified so
// far, and the total.
func Convert(ctx context.Context, dir string, to LogStore, progress func(done, all uint64)) (err error) {
	c := conversion{dir: dir, to: to, progress: progress}
	if c.record, c.bolt, err = openStopped(dir, false, "start its node with --log-store "+string(to)+" (Config.LogStore)"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.bolt.Close()) }()
	if from := c.record.Store(); from != to {
		if err := c.move(ctx, from); err != nil {
			return fmt.Errorf("conversion failed, the log in %s is still stored in %s: %w", dir, from, err)
		}
	}
	return removeLog(dir, c.bolt, otherStore(to))
}

// conversion is a conversion in progress. It holds the lock on the directory.
type conversion struct {
	dir      string
	to       LogStore
	progress func(done, all uint64)
	record   BootstrapRecord
	bolt     *boltStore
}

// move writes and verifies the new log, and then switches to it.
func (c *conversion) move(ctx context.Context, store LogStore) error {
	if err := removeLog(c.dir, c.bolt, c.to); err != nil { // remains of an interrupted conversion
		return err
	}
	from, closeFrom, err := c.openLog(store)
	if err != nil {
		return err
	}
	err = c.copy(ctx, from)
	if err = errors.Join(err, closeFrom()); err != nil {
		return err
	}
	return Write(c.dir, c.record.withStore(c.to))
}

// openLog opens one of the two logs for writing.
func (c *conversion) openLog(store LogStore) (raft.LogStore, func() error, error) {
	if store == BoltDB {
		return c.bolt, func() error { return nil }, nil
	}
	log, err := disklog.Open(disklog.Options{Dir: filepath.Join(c.dir, walDir), Store: c.bolt})
	if err != nil {
		return nil, nil, err
	}
	return log, log.Close, nil
}

func (c *conversion) copy(ctx context.Context, from raft.LogStore) error {
	snapshots, err := snapshotStore(c.dir, nullLogger)
	if err != nil {
		return err
	}
	if err := RemoveStaleLog(from, snapshots); err != nil {
		return err
	}
	first, last, err := indexRange(from)
	if err != nil {
		return err
	}
	to, closeTo, err := c.openLog(c.to)
	if err != nil {
		return err
	}
	if first > 0 {
		err = c.write(ctx, from, to, first, last)
	}
	if err = errors.Join(err, closeTo()); err != nil {
		return err
	}
	return c.verify(ctx, from, first, last)
}

// write copies the entries. That is the first half of the progress.
func (c *conversion) write(ctx context.Context, from, to raft.LogStore, first, last uint64) error {
	for next := first; next <= last; {
		if err := ctx.Err(); err != nil {
			return context.Cause(ctx)
		}
		var batch []*raft.Log
		for size := 0; next <= last && len(batch) < convertBatch && size < 1<<20; next++ {
			entry := new(raft.Log)
			if err := from.GetLog(next, entry); err != nil {
				return fmt.Errorf("entry %d: %w", next, err)
			}
			batch = append(batch, entry)
			size += len(entry.Data)
		}
		if err := to.StoreLogs(batch); err != nil {
			return err
		}
		c.report(next-first, 2*(last-first+1))
	}
	return nil
}

// verify reads the new log from the disk, and compares it with the old one. That is the second half of the progress.
func (c *conversion) verify(ctx context.Context, from raft.LogStore, first, last uint64) error {
	written, err := readLog(c.dir, c.bolt, c.to)
	if err != nil {
		return err
	}
	gotFirst, gotLast, err := indexRange(written)
	if err != nil {
		return err
	}
	if gotFirst != first || gotLast != last {
		return fmt.Errorf("expected entries %d to %d in the new log, found %d to %d", first, last, gotFirst, gotLast)
	}
	for i := max(first, 1); i <= last; i++ {
		if err := ctx.Err(); err != nil {
			return context.Cause(ctx)
		}
		var want, got raft.Log
		if err := errors.Join(from.GetLog(i, &want), written.GetLog(i, &got)); err != nil {
			return fmt.Errorf("entry %d: %w", i, err)
		}
		if !sameEntry(&want, &got) {
			return fmt.Errorf("entry %d differs in the new log", i)
		}
		if done := i - first + 1; done%convertBatch == 0 || i == last {
			c.report(last-first+1+done, 2*(last-first+1))
		}
	}
	return nil
}

func sameEntry(a, b *raft.Log) bool {
	return a.Index == b.Index && a.Term == b.Term && a.Type == b.Type && a.AppendedAt.Equal(b.AppendedAt) &&
		bytes.Equal(a.Data, b.Data) && bytes.Equal(a.Extensions, b.Extensions)
}

func (c *conversion) report(done, all uint64) {
	if c.progress != nil {
		c.progress(done, all)
	}
}

func otherStore(s LogStore) LogStore {
	if s == WAL {
		return BoltDB
	}
	return WAL
}

// removeLog removes the log from a store that is not in use.
func removeLog(dir string, bolt *boltStore, store LogStore) error {
	if store == WAL {
		if err := bolt.Set(disklog.TableKey, nil); err != nil { // the segment table goes first, because segments are ignored without it
			return err
		}
		if err := osfile.RemoveAll(filepath.Join(dir, walDir)); err != nil {
			return err
		}
		return osfile.SyncDir(dir)
	}
	for {
		first, err := bolt.FirstIndex()
		if err != nil || first == 0 {
			return err
		}
		if err := bolt.DeleteRange(first, first+10*convertBatch); err != nil { // in steps, because bbolt keeps each transaction in memory
			return err
		}
	}
}

// finishConversion removes the second log that an interrupted conversion left behind. store is the one
// in use.
func finishConversion(dir string, bolt *boltStore, store LogStore, log hclog.Logger) error {
	left := false
	if store == WAL {
		first, err := bolt.FirstIndex()
		if err != nil {
			return err
		}
		left = first > 0
	} else {
		table, err := bolt.Get(disklog.TableKey)
		if err != nil && err.Error() != consensus.KeyNotFound {
			return err
		}
		left = len(table) > 0 || exists(filepath.Join(dir, walDir))
	}
	if !left {
		return nil
	}
	log.Info("removing the remains of an interrupted log conversion", "log", store, "removed", otherStore(store))
	return removeLog(dir, bolt, otherStore(store))
}
