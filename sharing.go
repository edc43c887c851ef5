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
	// Fence is the value that a resource checks before the holder reads or writes. See [Info.Fence].
	Fence string
	// AlsoSlots and AlsoFences hold the slots and the fence of each name in Terms.Also, separated by
	// semicolons. They are set only in the result of an acquire or renewal, and are empty if all of these
	// names are exclusive. Use [Info.Parts].
	AlsoSlots, AlsoFences string
}

// details holds the parts of an Info that a plain exclusive lock does not have. They are interned, which
// copies the strings of each new value, and Holders differs with every grant. A long fence, which
// thousands of holders may share, is therefore interned separately.
type details struct {
	hasTerms   bool
	sharing    Sharing               // Fence is empty if longFence is set
	longFence  unique.Handle[string] // the zero handle for a fence of at most maxInlineFence bytes
	cutoff     Cutoff
	waitingFor string
	limit      unique.Handle[Limit] // the zero handle if there is none
}

// maxInlineFence is below the length of the shortest shared fence, which has 101 numbers.
const maxInlineFence = 256

func (i *Info) loadDetails() details {
	if !i.HasDetails() {
		return details{}
	}
	return i.details.Value()
}

func (i *Info) storeDetails(d details) {
	if d == (details{}) {
		i.details = unique.Handle[details]{}
		return
	}
	i.details = unique.Make(d)
}

// HasDetails reports whether any of Sharing, Cutoff, WaitingFor and Limit returns a non-zero value. It lets a
// transport implementation skip all four cheaply.
func (i *Info) HasDetails() bool { return i.details != (unique.Handle[details]{}) }

// HasTerms reports whether the lock was acquired with non-default options, that is, whether Sharing
// returns a non-zero value.
func (i *Info) HasTerms() bool { return i.HasDetails() && i.details.Value().hasTerms }

// Sharing returns the lock's options and related details. It returns the zero value for an
// exclusive lock with no other options. For a multi-lock, Terms.Also lists the names other than Name.
func (i Info) Sharing() Sharing {
	if !i.HasDetails() {
		return Sharing{}
	}
	d := i.details.Value()
	if d.longFence != (unique.Handle[string]{}) {
		d.sharing.Fence = d.longFence.Value()
	}
	return d.sharing
}

// SetSharing sets the value that Sharing returns. It is intended for transport implementations.
// Infos with the same contents still compare equal.
func (i *Info) SetSharing(s Sharing) {
	d := i.loadDetails()
	d.hasTerms = s != (Sharing{})
	d.sharing = s
	d.longFence = unique.Handle[string]{}
	if len(s.Fence) > maxInlineFence {
		d.sharing.Fence = ""
		d.longFence = unique.Make(s.Fence)
	}
	i.storeDetails(d)
}

// PermitUsage returns the number of permits that all holders of the semaphore take together, and
// the smallest of their permit limits. Finished and expired locks count until they are removed. The
// limit is 0 if all holders are shared.
//
// Both numbers are 0 if [Info.HasTerms] is false.
func (i Info) PermitUsage() (inUse, limit int) { return int(i.permitsInUse), int(i.permitLimit) }

// SetPermitUsage sets the values that PermitUsage returns. It is intended for transport
// implementations. It clamps inUse to [0, math.MaxInt32] and limit to [0, MaxPermits].
func (i *Info) SetPermitUsage(inUse, limit int) {
	i.permitsInUse = uint32(min(max(inUse, 0), math.MaxInt32))
	i.permitLimit = uint16(min(max(limit, 0), MaxPermits))
}

// Fence returns the value that a resource checks before the holder reads or writes, so that it can reject
// late writes from earlier holders. It consists of this lock's token and the tokens of the other
// holders at the time of the grant, such as "42,31,17". For an exclusive lock it is just the token.
// A fence has at most 101 numbers, so with more holders than that, some share the same fence.
// Package fence and docs/guides/fencing-shared.md describe how a resource checks it.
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
	return parseSlots(s.Slots)
}

func parseSlots(list string) (slots []int) {
	for text := range strings.SplitSeq(list, ",") {
		if slot, err := strconv.Atoi(text); err == nil {
			slots = append(slots, slot)
		}
	}
	return slots
}
