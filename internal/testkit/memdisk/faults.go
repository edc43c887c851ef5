package memdisk

import (
	"time"

	"github.com/hashicorp/raft"
)

// Stats counts a disk's operations, and how often each fault had an effect.
type Stats struct {
	Writes int // operations that wrote; each is counted once it has written

	SlowSyncs int // operations that began to wait for the latency of the sync
	Stalled   int // times that a stall began to hold an operation
	Failed    int // operations that returned the error of FailWrites
	Cuts      int // cuts, armed ones included
	ArmedCuts int // cuts that CutAtNextWrite had armed
	Lost      int // log entries that cuts have discarded
}

// Stats returns what has happened so far.
func (d *Disk) Stats() Stats {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.stats
}

// SetLatency sets how long a write takes to reach volatile memory, and how long its sync takes. A
// power cut loses the write until the sync is over. Both are 0 at first, and neither applies to
// reads.
func (d *Disk) SetLatency(write, sync time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.writeLatency = write
	d.syncLatency = sync
}

// Stall blocks every operation until Unstall or the end of its handle. A write that has begun
// blocks before its sync.
func (d *Disk) Stall() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.stalled == nil {
		d.stalled = make(chan struct{})
	}
}

// Unstall resumes the operations that Stall has blocked.
func (d *Disk) Unstall() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.stalled != nil {
		close(d.stalled)
		d.stalled = nil
	}
}

// FailWrites makes every write return err, unwrapped, and change nothing, until FailWrites(nil) is
// called. That applies to StoreLogs, DeleteRange, Set, SetUint64, and to Create, Write and Close of
// a snapshot, which is then discarded. Earlier writes are still synced. A realistic error is
//
//	&fs.PathError{Op: "write", Path: "raft.db", Err: syscall.ENOSPC}
func (d *Disk) FailWrites(err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.writeErr = err
}

// SetGate sets a function that is called at the start of every operation, except Close of a handle
// and of a reader. It may block, as a paused machine does, but must return when cut is closed,
// which happens when the handle ends. It is called concurrently. Nil removes it.
func (d *Disk) SetGate(gate func(cut <-chan struct{})) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.gate = gate
}

// OnStore sets a hook that sees every log entry that was ever on the disk. It is called with a copy
// of the entries of each StoreLogs that succeeds, before that returns. Entries of a StoreLogs that
// was interrupted after its write are reported, too: when they become durable, or when ForgetSync
// lets a later operation return. The hook is called in order and under the disk's mutex: it must
// neither block nor use the disk. Nil removes it.
func (d *Disk) OnStore(hook func([]*raft.Log)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.onStore = hook
}

// OnOpenSnapshot sets a hook that is called with the index of each snapshot that is opened for reading.
// It must neither block nor use the disk. Nil removes it.
func (d *Disk) OnOpenSnapshot(hook func(index uint64)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.onOpenSnapshot = hook
}

// OnStoreSnapshot sets a hook that is called with the index of each snapshot that is completed. It must neither
// block nor use the disk. Nil removes it.
func (d *Disk) OnStoreSnapshot(hook func(index uint64)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.onStoreSnapshot = hook
}

// ForgetSync makes writes return without a sync and without its latency, until ForgetSync(0) is
// called. They become durable with any later sync, or after writeback, which is about 5 s in a real
// kernel. It imitates a node that forgets to sync, which a good test suite must detect.
func (d *Disk) ForgetSync(writeback time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.writeback = writeback
}

// reportUnsynced calls the hook for all unsynced entries that it was not yet called for. It is
// called with mu held, before they become durable.
func (d *Disk) reportUnsynced() {
	for i := range d.mem.unsynced {
		if c := &d.mem.unsynced[i]; !c.reported {
			c.reported = true
			d.reportStored(c.entries)
		}
	}
}

// reportStored calls the hook, if any, with a copy of entries. It is called with mu held.
func (d *Disk) reportStored(entries []raft.Log) {
	if d.onStore == nil || len(entries) == 0 {
		return
	}
	copies := make([]*raft.Log, len(entries))
	for i := range entries {
		entry := copyLog(&entries[i])
		copies[i] = &entry
	}
	d.onStore(copies)
}
