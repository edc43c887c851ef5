package oracle

import (
	"slices"
	"strconv"
	"strings"

	"github.com/semanode/sema"
)

// This file splits the calls on a multi-lock into one call per name, so that every check of a single
// semaphore also applies to each name of a multi-lock. The calls keep their ID, times and token.

// part is one name of a request, with the options that apply to it. Terms.Also is empty.
type part struct {
	name  string
	terms sema.Terms
}

// partsOf returns the names of a request in order.
func partsOf(name string, t sema.Terms) []part {
	also := t.Also
	t.Also = sema.Parts{}
	parts := []part{{name, t}}
	for p := range also.All() {
		t.Permits = p.Permits
		t.Weight = p.Weight
		t.Shared = p.Shared
		parts = append(parts, part{p.Name, t})
	}
	return parts
}

// indexOf returns the position of a name among the parts, or -1.
func indexOf(parts []part, name string) int {
	return slices.IndexFunc(parts, func(p part) bool { return p.name == name })
}

// multiLocks holds the names of each multi-lock whose token appears in a response, by token.
type multiLocks map[uint64][]part

func findMultiLocks(ops []Op) multiLocks {
	requested := map[requester][]part{}
	for i := range ops {
		if op := &ops[i]; op.acquires() && op.multi() {
			parts := partsOf(op.Name, op.Terms)
			for _, p := range parts {
				requested[requester{p.name, op.Owner}] = parts
			}
		}
	}
	locks := multiLocks{}
	for i := range ops {
		op := &ops[i]
		if parts := requested[requester{op.Info.Name, op.Info.Owner}]; parts != nil && op.shownToken() != 0 {
			locks[op.Info.Token] = parts
		}
	}
	return locks
}

// split returns op as one call for each name that it applies to.
func (m multiLocks) split(op *Op) []*Op {
	parts := m[op.Token]
	switch {
	case op.multi():
		parts = partsOf(op.Name, op.Terms)
	case op.Kind == Get && op.Outcome == OK && op.Info.WaitingFor() != "": // reserved, so there is no holder
		free := *op
		free.Outcome = Failed
		free.Class = NotFound
		free.Info = sema.Info{}
		return []*Op{&free}
	case indexOf(parts, op.Name) < 0:
		return []*Op{op}
	}
	calls := make([]*Op, len(parts))
	for i, p := range parts {
		call := *op
		call.Name = p.name
		call.whole = op
		call.Info = sema.Info{}
		switch {
		case op.acquires():
			call.Terms = p.terms
			call.setPartResponse(parts)
		case p.name == op.Name:
			call.Info = op.Info
		case op.Class == NotFound: // the lock is gone, but its other names need not be free
			call.Class = NotHeld
		}
		calls[i] = &call
	}
	return calls
}

// setPartResponse sets the response of one name of a multi-lock's acquire.
func (o *Op) setPartResponse(parts []part) {
	info := o.whole.Info
	switch {
	case o.Outcome != OK:
	case info.Status == sema.Acquired:
		o.Info = partInfo(info, o.Name)
	case info.Token != 0 && (info.Name == o.Name || indexOf(parts, info.Name) < 0):
		o.Info = info
	default: // a rejection implies nothing about the other names
		o.Outcome = Failed
	}
}

// partInfo returns the description of one name of a lock. If the lock lacks that name, it returns info
// unchanged, and the checks report the mismatch.
func partInfo(info sema.Info, name string) sema.Info {
	p, ok := info.Part(name)
	if !ok {
		return info
	}
	slots := make([]string, len(p.Slots))
	for i, slot := range p.Slots {
		slots[i] = strconv.Itoa(slot)
	}
	terms := p.Terms()
	terms.AtLeast = info.Sharing().AtLeast
	terms.AtMost = info.Sharing().AtMost
	info.Name = name
	info.SetSharing(sema.Sharing{Terms: terms, Slots: strings.Join(slots, ",")})
	return info
}

// splitHold returns h as one lock handle for each name of its lock.
func (m multiLocks) splitHold(h *Hold) []*Hold {
	holds := []*Hold{h}
	for _, p := range m[h.Token] {
		if p.name != h.Name {
			other := *h
			other.Name = p.name
			holds = append(holds, &other)
		}
	}
	return holds
}
