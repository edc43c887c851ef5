package memdisk

import (
	"time"

	"github.com/hashicorp/raft"
)

// defaultWriteback is about how long a kernel keeps dirty pages before it writes them to disk.
const defaultWriteback = 5 * time.Second

// minPause is how long the gate must hold an operation for that to count as a pause.
const minPause = time.Millisecond

// phase is one half of a write operation.
type phase struct {
	latency time.Duration
	slowed  *int // counts the operations that waited for latency
}

// Stats counts a disk's operations, and how often each fault had an effect.
type Stats struct {
	Writes int // operations that wrote; each is counted once it has written
	Syncs  int // operations that synced and so succeeded

	SlowWrites  int  // operations that began to wait for the latency of the write
	SlowSyncs   int  // operations that began to wait for the latency of the sync
	Stalled     int  // times that a stall began to hold an operation
	Paused      int  // times that the gate had held an operation for a millisecond or more
	Failed      int  // operations that returned the error of FailWrites
	Cuts        int  // cuts, armed ones included
	ArmedCuts   int  // cuts that CutAtNextWrite had armed
	Interrupted int  // operations that failed because their handle ended meanwhile
	Lost        Lost // total of all cuts
	Forgotten   int  // operations that succeeded without a sync, because of ForgetSync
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
	d.write = phase{latency: write, slowed: &d.stats.SlowWrites}
	d.sync = phase{latency: sync, slowed: &d.stats.SlowSyncs}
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

// ForgetSync makes writes return without a sync and without its latency. They become durable with
// any later sync, or after the time that SetWriteback sets. It imitates a node that forgets to
// sync, which a good test suite must detect.
func (d *Disk) ForgetSync(on bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.skipSync = on
}

// SetWriteback sets how long later writes under ForgetSync stay volatile. 0 means the default, 5
// seconds.
func (d *Disk) SetWriteback(after time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.writeback = after
}

// scheduleWriteback lets all writes so far become durable after the time that SetWriteback set. It
// is called with mu held.
func (d *Disk) scheduleWriteback() {
	after := d.writeback
	if after == 0 {
		after = defaultWriteback
	}
	d.reportUnsynced()
	d.mem.scheduleWriteback(time.Now().Add(after))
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
