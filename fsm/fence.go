package fsm

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
)

// A fence is a list of numbers in descending order. The first is the holder's fence ID. A resource
// stores the highest fence it has seen, and rejects a writer whose ID is lower than that fence's
// first number and not listed in it. Two invariants ensure that it never rejects a current holder:
//
//   - A new fence lists every lower ID that is in use, that is, that an unreleased holder has.
//   - A new holder's ID is either its token, which exceeds all earlier IDs, or an ID that is in use.
//
// Resources accept at most maxFenceIDs numbers, so no more IDs can be in use at once, and further
// holders must share one. A past holder can write as long as its ID is in use. docs/guides/fencing-shared.md
// gives the resulting bound.
//
// While all IDs are in use, new holders share the newest one. The resource cannot distinguish them, so it
// rejects one of them only after all have released the lock or been reclaimed, and a client that acquired
// the lock after that has written. A long-lived holder normally delays only its own ID. If such holders
// occupy all IDs but one, however, all new holders share that one, which stays in use for as long as they
// overlap. No rule can reject every past holder while the others keep the lock, because two of any
// maxFenceIDs+1 holders must share an ID.

// maxFenceIDs is the maximum length of a fence (about 2 kB). Released versions of package fence enforce it.
const maxFenceIDs = 101

// fences assigns the fences of one group.
type fences struct {
	inUse []fenceID // ascending; at most maxFenceIDs
	full  string    // caches the fence that lists all of inUse, or is empty

	// sharedBytes is the memory of the shared fences (see [member.sharesFence]). Released members
	// count as a separate copy: snapshots list them separately, so after a restore they have their own.
	sharedBytes     uint64
	finishedSharers map[uint64]int // the number of released members that share a fence, by ID
}

type fenceID struct {
	id      uint64
	holders int // unreleased members with this ID
	sharers int // those of them that share a fence
}

// next returns the ID and the fence of a new holder with the given token, which joins the given
// number of unreleased holders.
func (f *fences) next(level, token uint64, holders int) (id uint64, fence string) {
	switch {
	case level < LevelFences && holders >= maxFenceIDs:
		// Older builds reuse the oldest ID, which therefore stays in use as long as the pool is busy.
		id = f.inUse[0].id
		return id, strconv.FormatUint(id, 10)
	case len(f.inUse) < maxFenceIDs:
		return token, formatFence(token, f.inUse)
	}
	// Only the newest ID gains holders, so all others drain. As soon as one of them is unused, the
	// next holder gets a new ID and this one drains too.
	id = f.inUse[maxFenceIDs-1].id
	if f.full == "" {
		f.full = formatFence(id, f.inUse[:maxFenceIDs-1])
	}
	return id, f.full
}

func formatFence(first uint64, lower []fenceID) string {
	if len(lower) == 0 {
		return strconv.FormatUint(first, 10)
	}
	var buf [maxFenceIDs * len("18446744073709551615,")]byte
	text := strconv.AppendUint(buf[:0], first, 10)
	for _, other := range slices.Backward(lower) {
		text = strconv.AppendUint(append(text, ','), other.id, 10)
	}
	return string(text)
}

func (f *fences) find(id uint64) (i int, found bool) {
	if n := len(f.inUse); n == 0 || f.inUse[n-1].id < id {
		return n, false
	} else if f.inUse[n-1].id == id {
		return n - 1, true
	}
	return slices.BinarySearchFunc(f.inUse, id, func(a fenceID, id uint64) int { return cmp.Compare(a.id, id) })
}

// fits reports whether m can be added without exceeding maxFenceIDs.
func (f *fences) fits(m *member) bool {
	_, found := f.find(m.fenceID)
	return m.finished || found || len(f.inUse) < maxFenceIDs
}

// sharers returns the number of members that share the copy of a fence that m would share.
func (f *fences) sharers(m *member) int {
	if m.finished {
		return f.finishedSharers[m.fenceID]
	}
	if i, found := f.find(m.fenceID); found {
		return f.inUse[i].sharers
	}
	return 0
}

func (f *fences) add(m *member) {
	if m.finished {
		f.countFinished(m, 1)
		return
	}
	i, found := f.find(m.fenceID)
	if !found {
		f.inUse = slices.Insert(f.inUse, i, fenceID{id: m.fenceID})
	}
	id := &f.inUse[i]
	id.holders++
	id.sharers = f.countSharer(m, id.sharers, 1)
}

func (f *fences) remove(m *member) {
	if m.finished {
		f.countFinished(m, -1)
		return
	}
	i, _ := f.find(m.fenceID)
	id := &f.inUse[i]
	id.sharers = f.countSharer(m, id.sharers, -1)
	if id.holders--; id.holders == 0 {
		f.inUse = slices.Delete(f.inUse, i, i+1)
		f.full = ""
	}
}

// countFinished adds (delta 1) or removes (delta -1) a released member.
func (f *fences) countFinished(m *member, delta int) {
	n := f.countSharer(m, f.finishedSharers[m.fenceID], delta)
	switch {
	case n == 0:
		delete(f.finishedSharers, m.fenceID)
	case f.finishedSharers == nil:
		f.finishedSharers = map[uint64]int{m.fenceID: n}
	default:
		f.finishedSharers[m.fenceID] = n
	}
}

// countSharer returns the number of sharers of a fence after m is added (delta 1) or removed
// (delta -1). It updates sharedBytes for the first and the last sharer.
func (f *fences) countSharer(m *member, sharers, delta int) int {
	switch {
	case !m.sharesFence():
		return sharers
	case sharers == 0:
		f.sharedBytes += textBytes(m.fence)
	case sharers+delta == 0:
		f.sharedBytes -= textBytes(m.fence)
	}
	return sharers + delta
}

// sharesFence reports whether m was given the newest ID because all IDs were in use. Such members
// have equal fences and consecutive positions in their group, so memory and snapshots hold one copy
// for all of them.
func (m *member) sharesFence() bool { return m.fenceID != m.token && strings.Contains(m.fence, ",") }

// fenceNumbers appends the numbers of a well-formed fence to dst.
func fenceNumbers(dst []uint64, fence string) []uint64 {
	var n uint64
	for _, c := range []byte(fence) {
		if c == ',' {
			dst = append(dst, n)
			n = 0
		} else {
			n = 10*n + uint64(c-'0')
		}
	}
	return append(dst, n)
}
