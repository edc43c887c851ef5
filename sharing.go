package sema

import (
	"math"
	"strconv"
	"strings"
	"unique"
)

// Sharing holds the additional details of a lock that was acquired with [Terms].
type Sharing struct {
	Terms
	// Holders is the number of holders of the semaphore, including this one and any that are finished.
	Holders int
	// Finished is true if the lock was released before its minimum hold time ended. It then stays in
	// place until ExpiresAt.
	Finished bool
	// Slots lists the lock's slot numbers, such as "0,3". See [Info.Slots].
	Slots string
	// Fence is the value that a resource checks on each write. See [Info.Fence].
	Fence string
}

// internedSharing is the form of a Sharing that an Info refers to. Interning copies the strings of
// each new value, and Holders differs with every grant. A long fence, which thousands of holders may
// share, is therefore interned separately.
type internedSharing struct {
	Sharing                         // Fence is empty if longFence is set
	longFence unique.Handle[string] // the zero handle for a fence of at most maxInlineFence bytes
}

// maxInlineFence is below the length of the shortest shared fence, which has 101 numbers.
const maxInlineFence = 256

// HasTerms reports whether the lock was acquired with non-default options, that is, whether Sharing
// returns a non-zero value.
func (i *Info) HasTerms() bool { return i.sharing != (unique.Handle[internedSharing]{}) }

// Sharing returns the lock's options and related details. It returns the zero value for an
// exclusive lock with no minimum hold time.
func (i Info) Sharing() Sharing {
	if !i.HasTerms() {
		return Sharing{}
	}
	s := i.sharing.Value()
	if s.longFence != (unique.Handle[string]{}) {
		s.Fence = s.longFence.Value()
	}
	return s.Sharing
}

// SetSharing sets the value that Sharing returns. It is intended for transport implementations.
// Infos with the same contents still compare equal.
func (i *Info) SetSharing(s Sharing) {
	if s == (Sharing{}) {
		i.sharing = unique.Handle[internedSharing]{}
		return
	}
	interned := internedSharing{Sharing: s}
	if len(s.Fence) > maxInlineFence {
		interned.Fence, interned.longFence = "", unique.Make(s.Fence)
	}
	i.sharing = unique.Make(interned)
}

// PermitUsage returns the number of permits that all holders of the semaphore take together, and
// the smallest of their permit limits. Finished and expired locks count until they are removed. The
// limit is 0 if all holders are shared.
//
// Both numbers are 0 if [Info.HasTerms] is false, or if the node's version does not report them.
func (i Info) PermitUsage() (inUse, limit int) { return int(i.permitsInUse), int(i.permitLimit) }

// SetPermitUsage sets the values that PermitUsage returns. It is intended for transport
// implementations. It clamps inUse to [0, math.MaxInt32] and limit to [0, MaxPermits].
func (i *Info) SetPermitUsage(inUse, limit int) {
	i.permitsInUse, i.permitLimit = uint32(min(max(inUse, 0), math.MaxInt32)), uint16(min(max(limit, 0), MaxPermits))
}

// Fence returns the value to send with every write under the lock, so that the resource can reject
// late writes from earlier holders. It consists of this lock's token and the tokens of the other
// holders at the time of the grant, such as "42,31,17". For an exclusive lock it is just the token.
// A fence has at most 101 numbers, so with more holders than that, some share the same fence.
// Package fence and docs/fencing.md describe how a resource checks it.
func (i Info) Fence() string {
	if fence := i.Sharing().Fence; fence != "" || i.Token == 0 {
		return fence
	}
	return strconv.FormatUint(i.Token, 10)
}

// Slots returns the lock's slot numbers, one for each permit that it takes. They are the lowest
// numbers that no other holder had at the time of the grant. An exclusive lock has slot 0, and a
// shared lock has no slots.
func (i Info) Slots() []int {
	s := i.Sharing()
	switch {
	case i.Token == 0 || s.Shared:
		return nil
	case s.Slots == "":
		return []int{0}
	}
	var slots []int
	for text := range strings.SplitSeq(s.Slots, ",") {
		if slot, err := strconv.Atoi(text); err == nil {
			slots = append(slots, slot)
		}
	}
	return slots
}
