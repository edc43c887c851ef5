package memdisk

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema/internal/host"
)

// handle adds a disk's faults to the operations of one run of a node. Its backend is either the
// disk's memory, where a sync is a step of its own, or a real disk, which syncs by itself.
type handle struct {
	disk     *Disk
	backend  host.Disk
	inMemory bool          // backend is disk.mem, and guarded by disk.mu
	cut      chan struct{} // closed when ended is set
	ended    error         // why the handle is no longer live; guarded by disk.mu

	operations   sync.WaitGroup // those inside a real disk
	closeBackend sync.Once
}

var (
	_ host.Disk              = (*handle)(nil)
	_ raft.MonotonicLogStore = (*handle)(nil)
)

// passGate is the start of every operation: it waits at the gate, and then as waitForDisk does.
func (h *handle) passGate(p *phase) error {
	d := h.disk
	d.mu.Lock()
	ended, gate := h.ended, d.gate
	d.mu.Unlock()
	if ended != nil {
		return ended
	}
	if gate != nil {
		start := time.Now()
		gate(h.cut)
		if time.Since(start) >= minPause {
			d.mu.Lock()
			d.stats.Paused++
			d.mu.Unlock()
		}
	}
	return h.waitForDisk(p)
}

// waitForDisk waits for the latency of p, unless p is nil, and then as long as the disk is stalled.
func (h *handle) waitForDisk(p *phase) error {
	d := h.disk
	d.mu.Lock()
	defer d.mu.Unlock()
	if p != nil && p.latency > 0 && h.ended == nil {
		*p.slowed++
		h.sleep(p.latency)
	}
	for h.ended == nil && d.stalled != nil {
		d.stats.Stalled++
		h.await(d.stalled)
	}
	return h.checkEnded()
}

// sleep waits for the given time, or until the handle ends. Meanwhile it releases the disk's mu,
// which the caller holds.
func (h *handle) sleep(latency time.Duration) {
	h.disk.mu.Unlock()
	defer h.disk.mu.Lock()
	timer := time.NewTimer(latency)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-h.cut:
	}
}

// await waits until released is closed or the handle ends. Meanwhile it releases the disk's mu,
// which the caller holds.
func (h *handle) await(released <-chan struct{}) {
	h.disk.mu.Unlock()
	defer h.disk.mu.Lock()
	select {
	case <-released:
	case <-h.cut:
	}
}

// checkEnded returns why the handle has ended, or nil, and counts the operation as interrupted in
// the first case. It is called with the disk's mu held.
func (h *handle) checkEnded() error {
	if h.ended != nil {
		h.disk.stats.Interrupted++
	}
	return h.ended
}

// read runs an operation that changes nothing.
func (h *handle) read(op func() error) error {
	if err := h.passGate(nil); err != nil {
		return err
	}
	h.disk.mu.Lock()
	defer h.disk.mu.Unlock()
	if err := h.checkEnded(); err != nil {
		return err
	}
	return h.do(op)
}

// writeVolatile runs a write that needs no sync: Create and Write of a snapshot, of which nothing
// is kept before Close. FailWrites applies to it.
func (h *handle) writeVolatile(op func() error) error {
	if err := h.passGate(nil); err != nil {
		return err
	}
	h.disk.mu.Lock()
	defer h.disk.mu.Unlock()
	return h.doOrFail(op)
}

// doOrFail runs op, unless FailWrites has set an error. It is called with the disk's mu held.
func (h *handle) doOrFail(op func() error) error {
	if err := h.checkEnded(); err != nil {
		return err
	}
	if err := h.disk.writeErr; err != nil {
		h.disk.stats.Failed++
		return err
	}
	return h.do(op)
}

// write runs a write and then its sync. stored are the entries if it is a StoreLogs, else nil.
func (h *handle) write(stored []*raft.Log, op func() error) error {
	if err := h.passGate(&h.disk.write); err != nil {
		return err
	}
	if err := h.apply(stored, op); err != nil {
		return err
	}
	return h.sync()
}

// apply is the write without its sync. If the handle ends meanwhile, sync returns the error.
func (h *handle) apply(stored []*raft.Log, op func() error) error {
	d := h.disk
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := h.doOrFail(op); err != nil {
		return err
	}
	d.stats.Writes++
	if !h.inMemory {
		d.reportStored(copyLogs(stored)) // a real disk has synced them, even if the handle has ended
	}
	if len(stored) > 0 && h.ended == nil {
		d.fireArmed()
	}
	return nil
}

// sync waits for the latency of a sync and makes everything durable, or skips both under
// ForgetSync.
func (h *handle) sync() error {
	d := h.disk
	d.mu.Lock()
	forgotten := h.inMemory && d.skipSync && h.ended == nil
	if forgotten {
		d.stats.Forgotten++
		d.scheduleWriteback()
	}
	d.mu.Unlock()
	if forgotten {
		return nil
	}
	if err := h.waitForDisk(&d.sync); err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := h.checkEnded(); err != nil {
		return err
	}
	d.stats.Syncs++
	if h.inMemory {
		d.reportUnsynced()
		d.mem.sync()
	}
	return nil
}

// do runs op on the backend. It is called with the disk's mu held, which guards the memory; while a
// real disk works, mu is released.
func (h *handle) do(op func() error) error {
	if h.inMemory {
		h.disk.mem.writeBackDue() // otherwise the list of unsynced writes would grow without bound
		return op()
	}
	h.operations.Add(1)
	h.disk.mu.Unlock()
	defer func() {
		h.disk.mu.Lock()
		h.operations.Done()
	}()
	return op()
}
