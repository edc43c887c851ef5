package memdisk

import (
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// change is a write that was not synced yet. It can be undone after all later ones were undone.
type change struct {
	entries []raft.Log // of a StoreLogs

	undo      func()
	durableAt time.Time // zero: not before the next sync
	reported  bool      // whether the hook of OnStore was called for the entries
}

func (m *memory) addUnsynced(c change) { m.unsynced = append(m.unsynced, c) }

// sync makes everything that was written so far durable.
func (m *memory) sync() { m.forgetUndo(len(m.unsynced)) }

// forgetUndo makes the n oldest changes durable: they cannot be undone any more.
func (m *memory) forgetUndo(n int) { m.unsynced = slices.Delete(m.unsynced, 0, n) }

// scheduleWriteback makes everything that was written so far durable at the given time.
func (m *memory) scheduleWriteback(due time.Time) {
	for i := range m.unsynced {
		if c := &m.unsynced[i]; c.durableAt.IsZero() {
			c.durableAt = due
		}
	}
}

// writeBackDue makes the changes durable whose writeback time has passed. It stops at the first that is
// not due, because changes reach the disk in order.
func (m *memory) writeBackDue() {
	if len(m.unsynced) == 0 {
		return
	}
	now := time.Now()
	n := 0
	for n < len(m.unsynced) && !m.unsynced[n].durableAt.IsZero() && !now.Before(m.unsynced[n].durableAt) {
		n++
	}
	m.forgetUndo(n)
}

// rollBack undoes everything that was not synced. It returns the number of lost log entries,
// counted by index.
func (m *memory) rollBack() int {
	indexes := make(map[uint64]struct{})
	for _, c := range slices.Backward(m.unsynced) {
		c.undo()
		for _, entry := range c.entries {
			indexes[entry.Index] = struct{}{}
		}
	}
	m.sync()
	return len(indexes)
}
