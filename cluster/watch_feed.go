package cluster

import (
	"slices"
	"sync"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/transport"
)

const (
	// flushInterval is the least time between two flushes, flushPerWatch that for each call that watches. To tell one
	// takes some 50 microseconds here and there, so all together take a twentieth of a processor.
	flushInterval = 20 * time.Millisecond
	flushPerWatch = time.Millisecond
	// wokenAtOnce is how many calls go on at a time, and wakePause how long the next ones wait. A thousand at once would
	// hold up everybody else.
	wokenAtOnce = 8
	wakePause   = 2 * time.Millisecond

	// A feed keeps so many messages, of so many bytes together. Who has not read the oldest by then begins anew.
	maxKeptMessages = 1024
	maxKeptBytes    = 8 << 20
	// A message is sent once it has so many bytes.
	changeBytes = 64 << 10
	// statePageBytes is the size at which a page of the initial state ends. One semaphore takes at
	// most about 380 kB, so a page and the changes sent with it fit in [transport.MaxMessageBytes].
	statePageBytes = transport.MaxMessageBytes / 4
)

// changeFeed tells all who watch what changes. At each flush it reads the state of the names that have changed, once,
// and keeps it in messages that all calls share.
type changeFeed struct {
	machine *fsm.Machine
	changes *fsm.Watch
	stop    chan struct{} // closed when nobody watches any more

	// reading is held while the state is read: at a flush, for all who watch, and for a page, for one of them. So
	// whatever a message says is newer than the pages that were read before.
	reading   sync.Mutex
	lastToken uint64          // the newest hold as of the last flush
	early     map[string]bool // names that somebody was told are held under a newer one

	mu       sync.Mutex // guards what follows
	watches  []*watch   // replaced when one leaves
	first    uint64     // the number of the oldest message
	messages []*changeMessage
	bytes    int // of all messages
}

// changeMessage is what one flush tells, or a part of it. It never changes.
type changeMessage struct {
	encoded transport.EncodedChange
	parts   []changePart
}

// changePart is a semaphore, or a hold that ended, which begins in the message where the one before ends.
type changePart struct {
	name  string
	end   int
	ended bool // it is a hold that ended
}

func newChangeFeed(machine *fsm.Machine) *changeFeed {
	f := &changeFeed{machine: machine, changes: machine.Watch(), stop: make(chan struct{}), early: map[string]bool{}}
	f.lastToken = f.changes.Take().LastToken
	return f
}

// run flushes changes, until nobody watches.
func (f *changeFeed) run() {
	defer f.changes.Close()
	for {
		select {
		case <-f.changes.Changed():
		case <-f.stop:
			return
		}
		f.flush()
		f.wakeAll()
	}
}

// wakeAll tells all calls that there is something new, some at a time, and returns when it is time for the next flush.
func (f *changeFeed) wakeAll() {
	f.mu.Lock()
	watches := f.watches
	f.mu.Unlock()
	next := time.After(max(flushInterval, time.Duration(len(watches))*flushPerWatch))
	for some := range slices.Chunk(watches, wokenAtOnce) {
		for _, w := range some {
			select {
			case w.wake <- struct{}{}:
			default:
			}
		}
		select {
		case <-time.After(wakePause):
		case <-f.stop:
			return
		}
	}
	select {
	case <-next:
	case <-f.stop:
	}
}

// flush reads what has changed, and keeps it for all who watch.
//
// Most holds are short, and begin and end between two flushes. Nobody is told of those, unless the state was read in
// between.
func (f *changeFeed) flush() {
	f.reading.Lock()
	defer f.reading.Unlock()
	changes, early := f.changes.Take(), f.early
	f.lastToken, f.early = changes.LastToken, map[string]bool{}
	if changes.Lost {
		f.loseAll()
		return
	}
	m := new(changeMessage)
	add := func(name string, ended bool) { // what was appended to m
		m.parts = append(m.parts, changePart{name, len(m.encoded), ended})
		if len(m.encoded) >= changeBytes {
			f.keep(m)
			m = new(changeMessage)
		}
	}
	for i, e := range changes.Ended {
		m.encoded = transport.AppendChange(m.encoded, sema.Change{Ended: changes.Ended[i : i+1]})
		add(e.Name, true)
	}
	tell := func(names []string, wereHeld bool) {
		for len(names) > 0 {
			read := f.machine.Semaphores(names)
			for _, s := range read {
				if s.Holding > 0 || wereHeld || early[s.Name] {
					m.encoded = f.appendState(m.encoded, s)
					add(s.Name, false)
				}
			}
			names = names[len(read):]
		}
	}
	tell(changes.Held, true)
	tell(changes.Free, false)
	if len(m.parts) > 0 {
		f.keep(m)
	}
}

// appendState encodes a semaphore that was just read. f.reading is held.
func (f *changeFeed) appendState(dst transport.EncodedChange, s sema.Semaphore) transport.EncodedChange {
	if s.Holding > 0 && s.Holders[0].Token > f.lastToken {
		f.early[s.Name] = true
	}
	return transport.AppendChange(dst, sema.Change{Semaphores: []sema.Semaphore{s}})
}

// statePage is a part of everything that there is.
type statePage struct {
	encoded transport.EncodedChange
	last    string // the last name
	more    bool   // there may be others above it
	next    uint64 // the number of the first message that is newer
	lost    bool   // a snapshot was restored, and the next flush will say so
}

// page reads the next semaphores whose names start with prefix and sort after after.
func (f *changeFeed) page(prefix, after string) (p statePage) {
	f.reading.Lock()
	defer f.reading.Unlock()
	read, more := f.machine.SemaphoresWithPrefix(prefix, after)
	p.more, p.next, p.lost = more, f.end(), f.changes.Lost()
	for _, s := range read {
		if len(p.encoded) >= statePageBytes {
			p.more = true
			break
		}
		p.encoded, p.last = f.appendState(p.encoded, s), s.Name
	}
	return p
}

// keep adds a message, and drops the oldest if there are too many.
func (f *changeFeed) keep(m *changeMessage) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.messages = append(f.messages, m)
	f.bytes += len(m.encoded)
	for len(f.messages) > maxKeptMessages || f.bytes > maxKeptBytes {
		f.bytes -= len(f.messages[0].encoded)
		f.messages[0] = nil
		f.messages = f.messages[1:]
		f.first++
	}
}

// loseAll makes everybody begin anew.
func (f *changeFeed) loseAll() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.first += uint64(len(f.messages)) + 1 // also those who have read everything
	f.messages, f.bytes = nil, 0
}

// end returns the number that the next message will have.
func (f *changeFeed) end() uint64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.first + uint64(len(f.messages))
}

// message returns the message with this number, or nil if it is not kept any more. It must be below end.
func (f *changeFeed) message(number uint64) *changeMessage {
	f.mu.Lock()
	defer f.mu.Unlock()
	if number < f.first {
		return nil
	}
	return f.messages[number-f.first]
}
