package fsm

import (
	"fmt"
	"strconv"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/protoenc"
)

// termsOf returns the canonical form of t, which may be nil.
func termsOf(t *sema.Terms) sema.Terms {
	if t == nil {
		return sema.Terms{}
	}
	return t.Canonical()
}

// canonicalTerms returns a canonical copy of t, or nil for a plain exclusive lock.
func canonicalTerms(t *sema.Terms) *sema.Terms {
	if t == nil {
		return nil
	}
	c := t.Canonical()
	if c == (sema.Terms{}) {
		return nil
	}
	return &c
}

func appendTerms(b []byte, t *sema.Terms) []byte {
	c := t.Canonical()
	b = protoenc.Uint(b, 1, uint64(c.Permits))
	b = protoenc.Uint(b, 2, uint64(c.Weight))
	b = protoenc.Bool(b, 3, c.Shared)
	return protoenc.Uint(b, 4, uint64(c.AtLeast))
}

// terms reads a Terms message, which must be canonical.
func (f *fieldReader) terms(p **sema.Terms) {
	if f.repeated {
		f.fail("duplicate field %d", f.num)
		return
	}
	*p = new(sema.Terms)
	f.message(func(body []byte) error { return decodeTerms(body, *p) })
}

func decodeTerms(body []byte, t *sema.Terms) error {
	f := fieldReader{rest: body}
	for f.next() {
		var n uint32
		switch f.num {
		case 1:
			f.uint32(&n)
			t.Permits = int(n)
		case 2:
			f.uint32(&n)
			t.Weight = int(n)
		case 3:
			f.bool(&t.Shared)
		case 4:
			f.int((*int64)(&t.AtLeast))
		default:
			f.unknown("terms")
		}
	}
	if f.err != nil {
		return f.err
	}
	if err := t.Validate(); err != nil {
		return malformed("terms: %w", err)
	}
	if *t != t.Canonical() {
		return malformed("terms %+v are not canonical: a value of 1 must be omitted", *t)
	}
	return nil
}

// sharing describes m as one of the given number of holders.
func (m *member) sharing(holders int) sema.Sharing {
	return sema.Sharing{Terms: m.terms, Holders: holders, Finished: m.finished, Slots: joinNumbers(m.slots), Fence: m.fence}
}

// joinNumbers formats numbers as a comma-separated list, such as "3,1".
func joinNumbers[T uint16 | uint64](numbers []T) string {
	if len(numbers) == 1 {
		return strconv.FormatUint(uint64(numbers[0]), 10)
	}
	var b strings.Builder
	for i, n := range numbers {
		if i > 0 {
			b.WriteByte(',')
		}
		b.WriteString(strconv.FormatUint(uint64(n), 10))
	}
	return b.String()
}

// appendNumbers appends a packed repeated field.
func appendNumbers[T uint16 | uint64](b []byte, num protowire.Number, numbers []T) []byte {
	if len(numbers) == 0 {
		return b
	}
	return appendMessage(b, num, func(b []byte) []byte {
		for _, n := range numbers {
			b = protowire.AppendVarint(b, uint64(n))
		}
		return b
	})
}

// readNumbers reads a packed repeated field of at most limit numbers in strictly ascending or
// descending order.
func readNumbers[T uint16 | uint64](f *fieldReader, limit int, ascending bool) (numbers []T) {
	f.once(protowire.BytesType)
	in := fieldReader{rest: f.data, num: f.num}
	for f.err == nil && len(in.rest) > 0 {
		v := in.varint()
		n := T(v)
		switch last := len(numbers) - 1; {
		case in.err != nil:
			f.err = in.err
		case uint64(n) != v, len(numbers) == limit, last >= 0 && (n == numbers[last] || n > numbers[last] != ascending):
			f.fail("field %d has invalid value %d after %d values", f.num, v, len(numbers))
		}
		numbers = append(numbers, n)
	}
	return numbers
}

// membersPerRecord is the maximum number of a group's members in one snapshot record. A member takes up
// to 20 kB.
const membersPerRecord = 32

// append encodes m. A member that shares its fence omits it if prev, the preceding member of the
// group or nil, shares the same one.
func (m *member) append(b []byte, prev *member) []byte {
	b = m.hold.append(b)
	return appendMessage(b, 11, func(b []byte) []byte {
		b = appendMessage(b, 1, func(b []byte) []byte { return appendTerms(b, &m.terms) })
		b = protoenc.Uint(b, 2, uint64(m.until))
		b = protoenc.Bool(b, 3, m.finished)
		b = appendNumbers(b, 4, m.slots)
		if m.repeatsFence(prev) {
			return b
		}
		var numbers [maxFenceIDs]uint64
		return appendNumbers(b, 5, fenceNumbers(numbers[:0], m.fence))
	})
}

// repeatsFence reports whether m shares one copy of its fence with prev, which may be nil.
func (m *member) repeatsFence(prev *member) bool {
	return prev != nil && prev.fenceID == m.fenceID && prev.finished == m.finished && prev.sharesFence() && m.sharesFence()
}

// decode reads the fields that only a hold with lock options has. It leaves an omitted fence empty.
func (m *member) decode(body []byte) error {
	f := fieldReader{rest: body}
	var terms *sema.Terms
	for f.next() {
		switch f.num {
		case 1:
			f.terms(&terms)
		case 2:
			f.time(&m.until)
		case 3:
			f.bool(&m.finished)
		case 4:
			m.slots = readNumbers[uint16](&f, sema.MaxPermits, true)
		case 5:
			numbers := readNumbers[uint64](&f, maxFenceIDs, false)
			if len(numbers) == 0 || numbers[len(numbers)-1] == 0 {
				f.fail("invalid fence %v", numbers)
				break
			}
			m.fenceID, m.fence = numbers[0], joinNumbers(numbers)
		default:
			f.unknown("sharing")
		}
	}
	if f.err != nil {
		return f.err
	}
	m.terms = termsOf(terms)
	return nil
}

// check returns an error if a member read from a snapshot is invalid or cannot be added to g.
func (m *member) check(g *group) error {
	slots := weightOf(m.terms)
	if m.terms.Shared {
		slots = 0
	}
	var problem string
	switch {
	case m.terms == (sema.Terms{}):
		problem = "has no lock options"
	case !g.fits(m.terms):
		problem = "conflicts with the other holders"
	case len(m.slots) != slots || g.slots.any(m.slots):
		problem = fmt.Sprintf("has weight %d but slots %v", weightOf(m.terms), m.slots)
	case m.fence == "" || m.fenceID > m.token:
		problem = fmt.Sprintf("has invalid fence %q", m.fence)
	case !g.fences.fits(m):
		problem = fmt.Sprintf("exceeds the limit of %d fence IDs", maxFenceIDs)
	case m.finished && m.until != m.deadline:
		problem = "is released, but its deadline differs from the end of its minimum hold time"
	default:
		return nil
	}
	return malformed("the hold with token %d %s", m.token, problem)
}

// any reports whether any of the slots is in use or out of range.
func (s slotSet) any(slots []uint16) bool {
	for _, slot := range slots {
		if slot >= sema.MaxPermits || int(slot)/64 < len(s) && s[slot/64]&(1<<(slot%64)) != 0 {
			return true
		}
	}
	return false
}

// The memory of a group, of a member without its owner, slots and fence, and of a slot. These are
// constants so that all replicas agree; see [state.bytes].
const (
	groupBytes  = 640
	memberBytes = 400
	slotBytes   = 2
)

// size returns the memory of a member. A shared fence is counted in [fences.sharedBytes] instead.
func (m *member) size() uint64 {
	n := memberBytes + textBytes(m.owner) + uint64(slotBytes*len(m.slots))
	if !m.sharesFence() {
		n += textBytes(m.fence)
	}
	return n
}
