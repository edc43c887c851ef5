package memdisk

import (
	"errors"
	"io/fs"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema/internal/server/host"
	"github.com/semanode/sema/internal/server/host/files"
)

var (
	// ErrCut is what every operation on a handle returns once the handle was cut.
	ErrCut = errors.New("disk was cut off")
	// ErrInUse means that the disk already has a live handle, which must be closed or cut first.
	ErrInUse = errors.New("disk is in use")
)

// Disk holds the content of a simulated disk and its injected faults. The zero value is an empty disk
// without faults. It is safe for concurrent use and must not be copied.
//
// A fault stays active until it is removed, even across cuts and new handles. Changes do not affect a
// wait that has already begun: an operation that is waiting for a latency keeps the old value.
type Disk struct {
	// mu is never held while an operation waits. The hook of OnStore is called under it.
	mu    sync.Mutex
	mem   memory
	live  *handle // nil while the disk is not open
	stats Stats
	files *files.Memory // nil until it is used

	writeLatency, syncLatency time.Duration
	stalled                   chan struct{} // closed by Unstall; nil while the disk runs
	writeErr                  error
	gate                      func(cut <-chan struct{})
	onStore                   func([]*raft.Log)
	onOpenSnapshot            func(index uint64)
	onStoreSnapshot           func(index uint64)
	armed                     *armedCut
	writeback                 time.Duration // see ForgetSync
}

// armedCut is a cut that happens at the next StoreLogs.
type armedCut struct {
	keep bool
	lost chan int // buffered, so that the cut does not wait for a reader
}

// Open returns a handle to the disk. It returns ErrInUse while another handle is live, that is, neither
// closed nor cut. A handle is safe for concurrent use, but a snapshot's sink or reader is not.
//
// After Close, a handle's operations return [fs.ErrClosed], including those in progress. Their unsynced
// writes remain, as after a process exits, and a later cut may still discard them.
func (d *Disk) Open() (host.Disk, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.live != nil {
		return nil, ErrInUse
	}
	d.live = &handle{disk: d, backend: &d.mem, inMemory: true, cut: make(chan struct{})}
	return d.live, nil
}

// Wrap returns a handle that injects the disk's faults into inner, a real disk. Use either Open or Wrap
// on a Disk, not both. If another handle is live, this one's operations return ErrInUse.
//
// Cut and CutAtNextWrite end the handle but lose nothing: operations that have reached inner run to
// completion. ForgetSync has no effect. Closing the handle, even after a cut, waits for those
// operations and closes inner, so do that before reopening inner's files.
func (d *Disk) Wrap(inner host.Disk) host.Disk {
	d.mu.Lock()
	defer d.mu.Unlock()
	h := &handle{disk: d, backend: inner, cut: make(chan struct{})}
	if d.live != nil {
		h.end(ErrInUse)
		return h
	}
	d.live = h
	return h
}

// Cut ends the live handle immediately, as SIGKILL or a power failure does. All its operations return
// ErrCut, including slow, stalled and paused ones. With keepUnsynced, unsynced writes become durable.
// Otherwise they are discarded, and Cut returns how many log entries were lost. Without a live handle,
// Cut does the same to the writes of earlier handles. The disk can then be opened again. An operation
// that had just synced may still return nil, and its write is durable.
func (d *Disk) Cut(keepUnsynced bool) int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.cutOff(keepUnsynced)
}

// cutOff is Cut with mu held.
func (d *Disk) cutOff(keep bool) (lost int) {
	d.mem.writeBackDue()
	if keep {
		d.reportUnsynced()
		d.mem.sync()
	} else {
		lost = d.mem.rollBack()
	}
	if d.live != nil {
		d.live.end(ErrCut)
	}
	d.stats.Cuts++
	d.stats.Lost += lost
	return lost
}

// Wipe cuts the handle and empties the disk, as if it had been replaced. Faults remain active.
func (d *Disk) Wipe() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.cutOff(false)
	d.mem = memory{}
	d.files = nil
}

// Files returns the directory for the node's history. It survives a cut, and faults do not affect it.
func (h *handle) Files() files.FS { return h.disk.Files() }

// Files returns the same directory as that of a handle.
func (d *Disk) Files() files.FS {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.files == nil {
		d.files = new(files.Memory)
	}
	return d.files
}

// CutAtNextWrite arms a cut that happens at the next StoreLogs or StoreLog, between its write and its
// sync. The channel then yields the count of lost entries, and is closed; it is closed without a value
// if the cut was disarmed. A StoreLogs that fails before it has written leaves the cut armed, and so
// does any other cut. Arming a cut disarms the one before it.
func (d *Disk) CutAtNextWrite(keepUnsynced bool) <-chan int {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.disarm()
	d.armed = &armedCut{keep: keepUnsynced, lost: make(chan int, 1)}
	return d.armed.lost
}

// Disarm cancels CutAtNextWrite and reports whether the cut was still armed.
func (d *Disk) Disarm() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.disarm()
}

// disarm is Disarm with mu held.
func (d *Disk) disarm() bool {
	armed := d.armed
	d.armed = nil
	if armed != nil {
		close(armed.lost)
	}
	return armed != nil
}

// fireArmed cuts the disk off if a cut is armed. It is called with mu held, by a
// StoreLogs that has just written.
func (d *Disk) fireArmed() {
	if d.armed == nil {
		return
	}
	d.stats.ArmedCuts++
	d.armed.lost <- d.cutOff(d.armed.keep)
	d.disarm()
}

// end makes every operation on the handle return why, now and later. It is called with the disk's
// mu held and does nothing if the handle has already ended.
func (h *handle) end(why error) {
	if h.ended != nil {
		return
	}
	h.ended = why
	close(h.cut)
	if h.disk.live == h {
		h.disk.live = nil
	}
}

// Close ends the handle. Neither gate nor stall blocks it, so that a node can always shut down. It
// returns ErrCut if the handle was cut off, nil if it was closed before.
func (h *handle) Close() error {
	h.disk.mu.Lock()
	h.end(fs.ErrClosed)
	why := h.ended
	h.disk.mu.Unlock()
	var err error
	if !h.inMemory {
		h.operations.Wait()
		h.closeBackend.Do(func() { err = h.backend.Close() })
	}
	if why != fs.ErrClosed {
		return why
	}
	return err
}
