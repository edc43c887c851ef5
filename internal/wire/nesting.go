package wire

import (
	"google.golang.org/protobuf/proto"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/nesting"
	"github.com/semanode/sema/internal/protoenc"
	"github.com/semanode/sema/transport/semav1"
)

// addUnder adds as many enclosing locks to m as the size limit of a Wait allows.
func addUnder(m *semav1.WaitRequest, under *nesting.List) {
	if under == nil {
		return
	}
	space := SmallRequest - proto.Size(m)
	for _, l := range under.Locks() {
		lock := &semav1.EnclosingLock{Name: l.Name, Token: l.Token, Owner: l.Owner}
		if space -= itemBytes(lock); space < 0 {
			return
		}
		m.Under = append(m.Under, lock)
	}
}

// UnderFromWire converts the enclosing locks of a Wait.
func UnderFromWire(ms []*semav1.EnclosingLock) (under *nesting.List) {
	for _, m := range ms {
		under = under.Append(nesting.Lock{Name: m.GetName(), Token: m.GetToken(), Owner: m.GetOwner()})
	}
	return under
}

// appendUnder encodes the enclosing locks of a WaitRequest for the multiplexed stream.
func appendUnder(b []byte, under *nesting.List) []byte {
	for _, l := range under.Locks() {
		var at int
		b, at = protoenc.Begin(b, 7)
		b = protoenc.String(b, 1, l.Name)
		b = protoenc.Uint(b, 2, l.Token)
		b = protoenc.String(b, 3, l.Owner)
		b = protoenc.End(b, at)
	}
	return b
}

func readEnclosingLock(outer *fields) (l nesting.Lock) {
	f := outer.embedded()
	for f.next() {
		switch {
		case f.is(1, bytesType):
			l.Name = f.text()
		case f.is(2, varintType):
			l.Token = f.bits
		case f.is(3, bytesType):
			l.Owner = f.text()
		}
	}
	outer.leave(&f)
	return l
}

// PlaceToWire converts a queue position to its protobuf message.
func PlaceToWire(p sema.Place) *semav1.WaitResponse {
	m := &semav1.WaitResponse{Position: uint32(p.Position), Holder: InfoToWire(p.Holder)}
	if p.Deadlock != nil {
		m.Deadlock = DeadlockToWire(*p.Deadlock)
	}
	return m
}

// placeFromWire is the inverse of PlaceToWire.
func placeFromWire(m *semav1.WaitResponse) sema.Place {
	p := sema.Place{Position: int(m.GetPosition()), Holder: InfoFromWire(m.GetHolder())}
	if m.GetDeadlock() != nil {
		d := DeadlockFromWire(m.GetDeadlock())
		p.Deadlock = &d
	}
	return p
}

// appendDeadlock encodes the deadlock of a WaitResponse, if there is one. Deadlocks are rare, so it uses the
// generated code.
func appendDeadlock(b []byte, d *sema.Deadlock) []byte {
	if d == nil {
		return b
	}
	data, err := proto.Marshal(DeadlockToWire(*d))
	if err != nil { // only for invalid UTF-8, which no name or owner contains
		return b
	}
	b, at := protoenc.Begin(b, 4)
	return protoenc.End(append(b, data...), at)
}

func readDeadlock(f *fields) *sema.Deadlock {
	var m semav1.Deadlock
	if err := proto.Unmarshal(f.data, &m); err != nil {
		f.fail(err)
		return nil
	}
	d := DeadlockFromWire(&m)
	return &d
}
