package memdisk

import (
	"errors"
	"io/fs"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema/internal/host"
)

var (
	// ErrCut is what every operation on a handle returns once the handle was cut.
	ErrCut = errors.New("disk was cut off")
	// ErrInUse means that the disk has a live handle: close it, or cut it off.
	ErrInUse = errors.New("disk is in use")
)

// Disk is what is on a machine's disk, and the faults it has. The zero value is an
// empty disk without faults. It is safe for concurrent use and must not be copied.
//
// A fault stays in force until it is taken back, also over cuts and new handles. A change applies
// to the operations that reach that point from then on: an operation that already waits for a
// latency goes on waiting for the old one.
type Disk struct {
	// mu is never held while an operation waits. The hook of OnStore is called under it.
	mu    sync.Mutex
	mem   memory
	live  *handle // nil while nobody has the disk open
	stats Stats

	write, sync phase
	stalled     chan struct{} // closed by Unstall; nil while the disk runs
	writeErr    error
	gate        func(cut <-chan struct{})
	onStore     func([]*raft.Log)
	armed       *armedCut
	skipSync    bool
	writeback   time.Duration
}

// Lost is what a power cut took: writes that were not synced.
type Lost struct {
	Entries   int // log entries, counted by index
	Keys      int // keys of the stable store
	Snapshots int
}

// armedCut is a cut that happens at the next StoreLogs.
type armedCut struct {
	keep bool
	lost chan Lost // buffered, so that the cut need not wait for a reader
}

// Open returns a handle on the disk, with all that is on it. It returns ErrInUse
// while another handle is live, that is, neither closed nor cut off. A handle is
// safe for concurrent use; a snapshot's sink or reader is for one goroutine.
//
// After Close a handle's operations return [fs.ErrClosed], also those under way. What those had
// written but not synced stays, as after the end of their process, and a later cut may still take
// it.
func (d *Disk) Open() (host.Disk, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.live != nil {
		return nil, ErrInUse
	}
	d.live = &handle{disk: d, backend: &d.mem, inMemory: true, cut: make(chan struct{})}
	return d.live, nil
}

// Wrap returns a handle that adds the disk's faults to inner, a real disk. A Disk serves either
// Open or Wrap. If another handle is live, the operations of this one return ErrInUse.
//
// Cut and CutAtNextWrite end the handle, but lose nothing: inner finishes the writes that it was
// asked for, and operations that are inside inner return only when inner does. ForgetSync has no
// effect. Close of the handle, also of one that was cut off, waits for inner's operations and
// closes inner, so close the handle before inner's files are opened again.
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

// Cut ends the live handle at once, as SIGKILL or a power cut does: every operation on it, also one
// that is slow, stalled or paused, returns ErrCut. With keepUnsynced, what was written but not
// synced stays and is durable from now on. Otherwise it is lost, and Cut returns how much that was.
// Without a live handle, Cut does the same to what earlier handles have written. Afterwards Open
// works again. An operation that had just synced may still return nil; its write is safe.
func (d *Disk) Cut(keepUnsynced bool) Lost {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.cutOff(keepUnsynced)
}

// cutOff is Cut with mu held.
func (d *Disk) cutOff(keep bool) Lost {
	var lost Lost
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
	d.stats.Lost.Entries += lost.Entries
	d.stats.Lost.Keys += lost.Keys
	d.stats.Lost.Snapshots += lost.Snapshots
	return lost
}

// Wipe cuts the handle off and empties the disk, as if a new one had been put in its place. The
// faults stay.
func (d *Disk) Wipe() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.cutOff(false)
	d.mem = memory{}
}

// CutAtNextWrite arms a cut that happens at the next StoreLogs or StoreLog, between its write and
// its sync. The channel then yields what was lost, and is closed; it is closed without a value if
// the cut was disarmed. A StoreLogs that fails before it has written leaves the cut armed, and so
// does any other cut. Arming a cut disarms the one before it.
func (d *Disk) CutAtNextWrite(keepUnsynced bool) <-chan Lost {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.disarm()
	d.armed = &armedCut{keep: keepUnsynced, lost: make(chan Lost, 1)}
	return d.armed.lost
}

// Disarm takes back what CutAtNextWrite armed, and reports whether it was still armed.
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
