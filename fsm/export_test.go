package fsm

import (
	"context"
	"fmt"
	"io"
	"math"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/core/nesting"
	"github.com/semanode/sema/internal/deadlock"
)

const MaxBatchBytes = maxBatchBytes

var (
	ErrMalformed = errMalformed
	NewEffects   = newEffects
)

// CheckSnapshot is CheckSnapshotAt for this build.
func CheckSnapshot(r io.Reader) error { return CheckSnapshotAt(r, Level) }

// CheckSnapshotAt is CheckSnapshotWithin without a memory limit.
func CheckSnapshotAt(r io.Reader, level int) error { return CheckSnapshotWithin(r, level, 0) }

// SmallWaitView is WaitView with the given limits; see viewLimits.
func (m *Machine) SmallWaitView(nested map[sema.Attempt]*nesting.List, now Time, page, waiters, claims, steps int) deadlock.View {
	return m.waitView(nested, now, viewLimits{page, waiters, claims, steps})
}

// NewWithIdle returns a machine that keeps n free semaphores in memory.
func NewWithIdle(n int) *Machine {
	m := New()
	m.KeepIdle(n)
	return m
}

// KeepIdle makes an empty machine keep n free semaphores in memory.
func (m *Machine) KeepIdle(n int) { m.state.semaphores.maxIdle = n }

// NewWithEffects returns a machine that uses n instead of MaxEffects.
func NewWithEffects(n int) *Machine {
	m := New()
	m.maxEffects = n
	return m
}

// Recount computes Bytes from scratch by scanning the whole state.
func (m *Machine) Recount() uint64 {
	st := m.state
	var n uint64
	accounts := map[string]bool{}
	on := func(a *account) {
		if a != nil && !accounts[a.identity] {
			accounts[a.identity] = true
			n += accountBytes
		}
	}
	mode := func(t sema.Terms) uint64 {
		if t.Shared {
			return termsBytes
		}
		return termsBytes + 2*uint64(max(1, t.Weight))
	}
	for _, s := range st.semaphores.all.byKey {
		if s.group != nil {
			n += groupBytes + textBytes(s.name)
		}
		counted := map[string]bool{}
		s.each(0, func(h *hold, m *member) bool {
			n += textBytes(h.owner)
			if m != nil {
				n += memberBytes + uint64(2*len(m.slots))
				if key := fmt.Sprint(m.finished, m.fence); !m.sharesFence() {
					n += textBytes(m.fence)
				} else if !counted[key] {
					counted[key] = true
					n += textBytes(m.fence)
				}
			} else {
				n += holdBytes + textBytes(s.name)
			}
			if ml, ok := st.multiLocks.get(h.token); ok {
				n += partBytes + textBytes(s.name)
				if ml.parts[0].Name == s.name {
					n += multiBytes
				}
			}
			on(h.account)
			return true
		})
		for t := s.queue.head(); t != nil; t = t.next {
			n += ticketBytes + textBytes(t.owner)
			if ml := t.multi(); ml != nil {
				n += multiBytes + uint64(len(ml.parts)-1)*(holdBytes+sema.MaxOwnerBytes)
				for _, p := range ml.parts {
					n += partBytes + 2*textBytes(p.Name) + mode(p.Terms())
				}
			} else if terms := t.terms(); terms != nil {
				n += mode(*terms)
			}
			on(t.account)
		}
	}
	for _, generation := range []generation{st.clients.young, st.clients.old} {
		for _, c := range generation.byKey {
			n += clientBytes
			capacity := 0
			for i := range c.outcomes {
				if i+1 > capacity {
					capacity = max(1, 2*capacity)
				}
				if ended := c.outcomes[i].ended; ended != nil {
					n += endedBytes + textBytes(ended.owner)
				}
			}
			n += uint64(capacity) * outcomeBytes
		}
	}
	return n
}

// AllUsers is like Users but returns every user with an exact count.
func (m *Machine) AllUsers(ctx context.Context) ([]User, error) {
	w := newHeavyHitters(math.MaxInt / 2)
	err := m.countBytes(ctx, w)
	return w.top(math.MaxInt), err
}
