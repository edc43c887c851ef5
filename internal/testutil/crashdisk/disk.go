//go:build linux

package crashdisk

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"sync"
	"time"
)

// Sector is the number of bytes that a disk writes completely or not at all.
const Sector = 512

// media is the content of a disk, with its cache.
type media struct {
	mu           sync.Mutex // guards the fields below
	content      Image      // with all writes, as readers see it
	flushed      Image      // with flushed writes only, which survive a power cut
	pending      []write    // writes that are not in flushed, in order
	written      int        // number of writes so far
	ignoresFlush bool
}

type write struct {
	number int // in the order of writing
	at     int64
	data   []byte
}

func (m *media) write(at int64, data []byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.content.write(int(at), data)
	m.written++
	m.pending = append(m.pending, write{m.written, at, bytes.Clone(data)})
}

func (m *media) read(at int64, n int) []byte {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.content.read(int(at), n)
}

// flush makes all writes durable that came before its call, unless the disk ignores flushes. It
// takes some time, during which a power cut can still lose them.
func (m *media) flush() {
	m.mu.Lock()
	begun := m.written
	delay := rand.N(2 * flushTime)
	m.mu.Unlock()
	<-time.After(delay)
	m.mu.Lock()
	defer m.mu.Unlock()
	for !m.ignoresFlush && len(m.pending) > 0 && m.pending[0].number <= begun {
		m.flushed.write(int(m.pending[0].at), m.pending[0].data)
		m.pending = m.pending[1:]
	}
}

// flushTime is the average duration of a flush.
const flushTime = 300 * time.Microsecond

func (m *media) load(image Image) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.content = image.clone()
	m.flushed = image.clone()
	m.pending = nil
}

// State is the content of a disk at one moment, with the writes that a power cut could lose.
type State struct {
	flushed Image
	pending []write
}

// Pending returns how many writes a power cut could lose.
func (m *media) Pending() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.pending)
}

// Capture returns the state of all disks at one moment, at which it also calls observe. None of the
// disks reads or writes meanwhile.
func Capture(observe func(), disks ...*Disk) []State {
	for _, d := range disks {
		d.mu.Lock()
		defer d.mu.Unlock()
	}
	observe()
	var states []State
	for _, d := range disks {
		states = append(states, State{d.flushed.clone(), slices.Clone(d.pending)})
	}
	return states
}

// Image returns the disk's content after a power failure in this state. A random subset of the
// unflushed sectors survives. pending is the number of unflushed sectors, and lost is how many of them
// were lost.
func (m State) Image(r *rand.Rand) (image Image, pending, lost int) {
	image = m.flushed.clone()
	keep := []float64{0, 1, r.Float64()}[r.IntN(3)]
	for _, w := range m.pending {
		whole := r.IntN(2) == 0 // a disk may keep or lose a write as a whole
		kept := r.Float64() < keep
		for from := 0; from < len(w.data); from += Sector {
			pending++
			survives := kept
			if !whole {
				survives = r.Float64() < keep
			}
			if survives {
				image.write(int(w.at)+from, w.data[from:min(from+Sector, len(w.data))])
			} else {
				lost++
			}
		}
	}
	return image, pending, lost
}
