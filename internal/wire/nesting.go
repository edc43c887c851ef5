package wire

import (
	"google.golang.org/protobuf/proto"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/core/nesting"
	"github.com/semanode/sema/internal/wire/semav1"
)

// fitWait drops the outermost enclosing locks until m is within the size limit of a unary Wait.
func fitWait(m *semav1.WaitRequest) {
	for len(m.Under) > 0 && proto.Size(m) > SmallRequest {
		m.Under = m.Under[:len(m.Under)-1]
	}
}

func underToWire(under *nesting.List) (ms []*semav1.EnclosingLock) {
	for _, l := range under.Locks() {
		ms = append(ms, &semav1.EnclosingLock{Name: l.Name, Token: l.Token, Owner: l.Owner})
	}
	return ms
}

func underFromWire(ms []*semav1.EnclosingLock) (under *nesting.List) {
	for _, m := range ms {
		under = under.Append(nesting.Lock{Name: m.GetName(), Token: m.GetToken(), Owner: m.GetOwner()})
	}
	return under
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
