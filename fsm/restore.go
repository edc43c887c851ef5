package fsm

import (
	"bufio"
	"bytes"
	"io"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/semanode/sema/internal/failpoint"
)

// CheckSnapshot reads a whole snapshot and returns the error that [Machine.Restore] would return.
// It discards the state.
func CheckSnapshot(r io.Reader) error { return CheckSnapshotAt(r, Level) }

// CheckSnapshotAt is like CheckSnapshot for a build that supports feature levels up to level.
func CheckSnapshotAt(r io.Reader, level int) error { return CheckSnapshotWithin(r, level, 0) }

// CheckSnapshotWithin is like CheckSnapshotAt but also returns a [MemoryLimitError] if the state
// needs more than allowed bytes, as with [Machine.SetMemoryLimit]. Zero means no limit.
func CheckSnapshotWithin(r io.Reader, level int, allowed uint64) error {
	_, err := readSnapshot(r, level, allowed)
	return err
}

// readSnapshot decodes a snapshot into a new state. It allocates in proportion to the bytes actually
// read, not to the lengths that they declare. It also checks the invariants of every state that this
// package writes: order, tokens, permits and counts.
//
// Once the state exceeds allowed bytes, the remaining records are only counted, and the error is a
// [MemoryLimitError] with the total size. Zero means no limit.
func readSnapshot(from io.Reader, maxLevel int, allowed uint64) (*state, error) {
	r := &recordReader{from: bufio.NewReaderSize(from, bufferBytes)}
	if err := r.header(); err != nil {
		return nil, err
	}
	d := &snapshotDecoder{state: newState(), maxLevel: maxLevel, memoryLimit: allowed}
	for !d.done {
		length, sum := r.length, r.sum
		num, body, err := r.record()
		if err != nil {
			return nil, err
		}
		if err := d.record(num, body, length, sum); err != nil {
			return nil, err
		}
		if !d.countOnly && d.checkMemory() != nil {
			d.switchToCounting()
		}
	}
	switch _, err := r.from.ReadByte(); err {
	case io.EOF:
		return d.state, d.checkMemory()
	case nil:
		return nil, malformed("unexpected data after the trailer")
	default:
		return nil, err
	}
}

// snapshotDecoder builds a state from a sequence of records.
type snapshotDecoder struct {
	state          *state
	maxLevel       int              // the highest supported feature level
	memoryLimit    uint64           // in bytes; 0 means no limit
	countOnly      bool             // the limit was exceeded, so records are counted and discarded
	lastRecord     protowire.Number // field number of the previous record
	wantSemaphores uint64           // the counts that the state record declares
	wantClients    uint64
	wantTickets    uint64
	lastName       string     // name of the previous semaphore
	lastGroup      *semaphore // the previous semaphore, if it is held by a group
	lastMember     *member    // the previous holder of a group
	groups         []*semaphore
	lastTicket     uint64    // number of the previous ticket
	lastClient     clientRow // the previous client
	youngIndexed   bool      // the index of the young generation has been built
	done           bool
}

func (d *snapshotDecoder) record(num protowire.Number, body []byte, length uint64, sum uint32) error {
	if num < d.lastRecord || d.lastRecord == 0 && num != stateRecord || num == stateRecord && d.lastRecord != 0 {
		return malformed("snapshot record %d is out of order after %d", num, d.lastRecord)
	}
	if d.lastRecord <= semaphoreRecord && num > semaphoreRecord {
		d.state.semaphores.buildIndex()
	}
	if d.lastRecord <= clientRecord && num > clientRecord {
		d.indexYoung()
		d.state.clients.old.buildIndex()
	}
	d.lastRecord = num
	switch num {
	case stateRecord:
		return d.stateRecord(body)
	case semaphoreRecord:
		return d.semaphore(body)
	case clientRecord:
		return d.client(body)
	case ticketRecord:
		return d.ticket(body)
	case trailerRecord:
		return d.trailer(body, length, sum)
	}
	return tooNewf("unknown snapshot record %d", num)
}

func (d *snapshotDecoder) stateRecord(body []byte) error {
	st := d.state
	st.clients.rotateAt = 0 // newState sets it, but the record must supply it
	f := fieldReader{rest: body}
	for f.next() {
		switch f.num {
		case 1:
			f.time(&st.clock)
		case 2:
			f.once(protowire.VarintType)
			st.wallOffset = protowire.DecodeZigZag(f.bits)
		case 3:
			f.uint(&st.lastToken)
		case 4:
			f.time(&st.clients.rotateAt)
		case 5:
			f.uint(&d.wantSemaphores)
		case 6:
			f.uint(&d.wantClients)
		case 7:
			f.uint(&st.tickets.last)
		case 8:
			f.uint(&d.wantTickets)
		case 9:
			switch f.uint(&st.level); {
			case st.level <= LevelBase:
				f.fail("invalid feature level %d", st.level)
			case st.level > uint64(d.maxLevel):
				f.failTooNew("state has feature level %d (this build supports %d)", st.level, d.maxLevel)
			}
		default:
			f.unknown("state")
		}
	}
	if failpoint.On(failpoint.TokenReset) {
		st.lastToken = 0
	}
	if f.err == nil && st.clients.rotateAt != nextRotation(st.clock) {
		f.fail("client rotation time %d does not match cluster time %d", st.clients.rotateAt, st.clock)
	}
	return f.err
}

func (d *snapshotDecoder) trailer(body []byte, length uint64, sum uint32) error {
	if want := appendTrailer(nil, length, sum); !bytes.Equal(body, want) {
		return malformed("checksum mismatch: read %d bytes with checksum %08x, but the trailer is %x, want %x", length, sum, body, want)
	}
	if d.done = d.countOnly; d.done {
		return nil
	}
	semaphores, clients := d.state.semaphores.len(), d.state.clients.young.len()+d.state.clients.old.len()
	tickets := d.state.tickets.byNumber.Len()
	if uint64(semaphores) != d.wantSemaphores || uint64(clients) != d.wantClients || uint64(tickets) != d.wantTickets {
		return malformed("found %d semaphores, %d clients and %d tickets, want %d, %d and %d",
			semaphores, clients, tickets, d.wantSemaphores, d.wantClients, d.wantTickets)
	}
	for _, s := range d.groups {
		if t := s.queue.head(); t != nil && s.fits(t.terms) {
			d.state.unserved = append(d.state.unserved, s)
		}
	}
	d.done = true
	return nil
}
