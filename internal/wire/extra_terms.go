package wire

import (
	"cmp"
	"fmt"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/protoenc"
	"github.com/semanode/sema/transport/semav1"
)

// A request with a maximum hold time or further names carries its TTL only inside sema.v1.ExtraTerms. A
// node that does not know that message rejects the request for its missing TTL. Otherwise it would grant
// one name, or a lock with no maximum.

// errTimeoutBesideExtra rejects a request with extra terms that a node would grant if it skipped them.
var errTimeoutBesideExtra = &sema.InvalidError{Field: "terms.extra", Value: "set together with terms.timeout",
	Limit: "the timeout only inside terms.extra"}

// maxAlso is the number of parts that are decoded. It bounds the memory for a message with many empty ones.
const maxAlso = sema.MaxParts - 1

func hasExtra(t *sema.Terms) bool { return t.AtMost != 0 || t.Also != (sema.Parts{}) }

// checkExtra returns the error for a request with extra terms that has the given number of further names.
// outside is true if it also sets the timeout field of its terms.
func checkExtra(also int, outside bool) error {
	switch {
	case outside:
		return errTimeoutBesideExtra
	case also > maxAlso:
		return &sema.InvalidError{Field: "also", Value: fmt.Sprintf("%d names", 1+also), Limit: "at most 32 names in one request"}
	}
	return nil
}

func extraToWire(t *sema.Terms, timeout time.Duration) *semav1.ExtraTerms {
	m := &semav1.ExtraTerms{Timeout: optionalDuration(timeout), AtMost: optionalDuration(t.AtMost)}
	for p := range t.Also.All() {
		m.Also = append(m.Also, partToWire(p))
	}
	return m
}

func partToWire(p sema.Part) *semav1.Part {
	return &semav1.Part{Name: p.Name, Permits: uint32(p.Permits), Weight: uint32(p.Weight), Shared: p.Shared}
}

func partFromWire(m *semav1.Part) sema.Part {
	return sema.Part{Name: m.GetName(), Permits: countFromWire(uint64(m.GetPermits())),
		Weight: countFromWire(uint64(m.GetWeight())), Shared: m.GetShared()}
}

func partsFromWire(ms []*semav1.Part) sema.Parts {
	parts := make([]sema.Part, min(len(ms), maxAlso))
	for i := range parts {
		parts[i] = partFromWire(ms[i])
	}
	return sema.NewParts(parts...)
}

func appendExtra(b []byte, num protowire.Number, t *sema.Terms, timeout time.Duration) []byte {
	b, outer := protoenc.Begin(b, num)
	b = appendOptionalDuration(b, 1, timeout)
	b = appendOptionalDuration(b, 2, t.AtMost)
	for p := range t.Also.All() {
		b = appendPart(b, 3, p)
	}
	return protoenc.End(b, outer)
}

func appendPart(b []byte, num protowire.Number, p sema.Part) []byte {
	b, at := protoenc.Begin(b, num)
	b = protoenc.String(b, 1, p.Name)
	b = protoenc.Uint(b, 2, uint64(uint32(p.Permits)))
	b = protoenc.Uint(b, 3, uint64(uint32(p.Weight)))
	b = protoenc.Bool(b, 4, p.Shared)
	return protoenc.End(b, at)
}

// extraTerms is a decoded sema.v1.ExtraTerms.
type extraTerms struct {
	present         bool
	timeout, atMost time.Duration
	also            []sema.Part // the first maxAlso parts
	count           int         // the number of all parts

	unknown, unknownInPart protowire.Number // the first unknown field of the message and of its parts, or 0
}

// read merges the message in the current field into e.
func (e *extraTerms) read(outer *fields) {
	e.present = true
	f := outer.embedded()
	for f.next() {
		switch {
		case f.is(1, bytesType):
			e.timeout = f.duration()
		case f.is(2, bytesType):
			e.atMost = f.duration()
		case f.is(3, bytesType):
			if e.count++; e.count <= maxAlso {
				p, unknown := readPart(&f)
				e.also = append(e.also, p)
				e.unknownInPart = cmp.Or(e.unknownInPart, unknown)
			}
		default:
			f.skip()
		}
	}
	e.unknown = cmp.Or(e.unknown, f.skipped)
	outer.leave(&f)
}

// readPart decodes the sema.v1.Part in the current field. It also returns its first unknown field, or 0.
func readPart(outer *fields) (p sema.Part, unknown protowire.Number) {
	f := outer.embedded()
	for f.next() {
		switch {
		case f.is(1, bytesType):
			p.Name = f.text()
		case f.is(2, varintType):
			p.Permits = countFromWire(f.bits)
		case f.is(3, varintType):
			p.Weight = countFromWire(f.bits)
		case f.is(4, varintType):
			p.Shared = f.bits != 0
		default:
			f.skip()
		}
	}
	outer.leave(&f)
	return p, f.skipped
}
