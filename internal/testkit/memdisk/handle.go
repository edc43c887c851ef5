package memdisk

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema/internal/server/host"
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

// passGate is the start of every operation.
func (h *handle) passGate() {
	h.disk.mu.Lock()
	ended := h.ended
	gate := h.disk.gate
	h.disk.mu.Unlock()
	if ended == nil && gate != nil {
		gate(h.cut)
	}
}

// waitForDisk waits for latency, and then as long as the disk is stalled. It returns why the handle
// has ended, or nil. It is called with the disk's mu held.
func (h *handle) waitForDisk(latency time.Duration) error {
	if latency > 0 && h.ended == nil {
		await(h, time.After(latency))
	}
	for h.ended == nil && h.disk.stalled != nil {
		h.disk.stats.Stalled++
		await(h, h.disk.stalled)
	}
	return h.ended
}

// await waits until c is ready or the handle ends. Meanwhile it releases the disk's mu, which the
// caller holds.
func await[T any](h *handle, c <-chan T) {
	h.disk.mu.Unlock()
	defer h.disk.mu.Lock()
	select {
	case <-c:
	case <-h.cut:
	}
}

// read runs an operation that changes nothing.
func (h *handle) read(op func() error) error {
	h.passGate()
	h.disk.mu.Lock()
	defer h.disk.mu.Unlock()
	if err := h.waitForDisk(0); err != nil {
		return err
	}
	return h.do(op)
}

// query is like read, for an operation that returns a value.
func query[T any](h *handle, op func() (T, error)) (value T, err error) {
	err = h.read(func() error {
		value, err = op()
		return err
	})
	return value, err
}

// writeVolatile runs a write that needs no sync: Create and Write of a snapshot, of which nothing
// is kept before Close. FailWrites applies to it.
func (h *handle) writeVolatile(op func() error) error {
	h.passGate()
	h.disk.mu.Lock()
	defer h.disk.mu.Unlock()
	return h.doOrFail(0, op)
}

// doOrFail waits for the disk and then runs op, unless FailWrites has set an error. It is called
// with the disk's mu held.
func (h *handle) doOrFail(latency time.Duration, op func() error) error {
	if err := h.waitForDisk(latency); err != nil {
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
	h.passGate()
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
	if err := h.doOrFail(d.writeLatency, op); err != nil {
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
	defer d.mu.Unlock()
	if h.ended != nil {
		return h.ended
	}
	if h.inMemory && d.writeback > 0 {
		d.reportUnsynced()
		d.mem.scheduleWriteback(time.Now().Add(d.writeback))
		return nil
	}
	if d.syncLatency > 0 {
		d.stats.SlowSyncs++
	}
	if err := h.waitForDisk(d.syncLatency); err != nil {
		return err
	}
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
