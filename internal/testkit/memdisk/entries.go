package memdisk

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/hashicorp/raft"
)

// entries is a log, ordered by index. Raft may leave gaps of any size in it. Appending, finding,
// and removing at either end cost O(1), amortised; with gaps, finding costs O(log n). Removing from
// the middle costs O(n).
type entries struct{ list []raft.Log }

// first returns the lowest index, 0 if there is none.
func (l *entries) first() uint64 {
	if len(l.list) == 0 {
		return 0
	}
	return l.list[0].Index
}

// last returns the highest index, 0 if there is none.
func (l *entries) last() uint64 {
	if len(l.list) == 0 {
		return 0
	}
	return l.list[len(l.list)-1].Index
}

// find returns the position of the entry with that index, or where it would be inserted.
func (l *entries) find(index uint64) (pos int, found bool) {
	if index > l.last() {
		return len(l.list), false
	}
	if first := l.first(); index >= first {
		offset := index - first
		if offset < uint64(len(l.list)) && l.list[offset].Index == index {
			return int(offset), true
		}
	}
	return slices.BinarySearchFunc(l.list, index, func(entry raft.Log, index uint64) int {
		return cmp.Compare(entry.Index, index)
	})
}

// put stores an entry, in place of the one with its index, if any.
func (l *entries) put(entry raft.Log) {
	if pos, found := l.find(entry.Index); found {
		l.list[pos] = entry
	} else {
		l.list = slices.Insert(l.list, pos, entry)
	}
}

// remove removes and returns the entries in the range [from, to].
func (l *entries) remove(from, to uint64) []raft.Log {
	low, _ := l.find(from)
	high, found := l.find(to)
	if found {
		high++
	}
	if low >= high {
		return nil
	}
	removed := slices.Clone(l.list[low:high])
	if low == 0 {
		clear(l.list[:high]) // or the removed entries would stay in memory until the slice is reallocated
		l.list = l.list[high:]
	} else {
		l.list = slices.Delete(l.list, low, high)
	}
	return removed
}

// insert puts back what remove returned.
func (l *entries) insert(removed []raft.Log) {
	if len(removed) > 0 {
		pos, _ := l.find(removed[0].Index)
		l.list = slices.Insert(l.list, pos, removed...)
	}
}

// copyLog returns a copy that shares no memory with entry. Its time has no monotonic reading, as
// after reading it from a disk.
func copyLog(entry *raft.Log) raft.Log {
	c := *entry
	c.Data = bytes.Clone(c.Data)
	c.Extensions = bytes.Clone(c.Extensions)
	c.AppendedAt = c.AppendedAt.Round(0)
	return c
}

func copyLogs(list []*raft.Log) []raft.Log {
	copies := make([]raft.Log, len(list))
	for i, entry := range list {
		copies[i] = copyLog(entry)
	}
	return copies
}
