package access

import (
	"slices"
	"sort"
	"strings"
)

// Right is a permission that can be granted to an identity.
type Right uint8

// The permissions. None implies another.
const (
	// Read allows Get and List. Read on at least one name also allows Status.
	Read Right = iota
	// Acquire allows Acquire, Wait, Touch, TouchAll and Release. The last three apply only to locks
	// that the same identity acquired. Acquiring a multi-lock needs the permission on every name.
	Acquire
	// Force allows ForceRelease and Revoke of any holder's lock, and SetLimit. For a multi-lock, the permission
	// on one of its names is enough.
	Force
	// Admin allows cluster operations: membership changes, leadership transfers and backups. It is
	// not scoped to names.
	Admin

	rightCount
)

var rightNames = [rightCount]string{"read", "acquire", "force", "admin"}

// String returns the permission's name in the access file.
func (r Right) String() string {
	if r < rightCount {
		return rightNames[r]
	}
	return "unknown"
}

// prefixes is a sorted list of name prefixes, none of which is a prefix of another.
type prefixes []string

// newPrefixes sorts the prefixes and drops those that a shorter one covers.
func newPrefixes(all []string) prefixes {
	sorted := slices.Sorted(slices.Values(all))
	var minimal prefixes
	for _, p := range sorted {
		if n := len(minimal); n == 0 || !strings.HasPrefix(p, minimal[n-1]) {
			minimal = append(minimal, p)
		}
	}
	return minimal
}

// cover reports whether name starts with one of the prefixes, in O(log n) comparisons. Only the
// last prefix that is not greater than the name can match. If an earlier one did, it would also be
// a prefix of the later one, and no prefix in the list is a prefix of another.
func (ps prefixes) cover(name string) bool {
	i := sort.Search(len(ps), func(i int) bool { return ps[i] > name })
	return i > 0 && strings.HasPrefix(name, ps[i-1])
}

// within returns the prefixes that start with the given one, or only the given one if it is
// covered.
func (ps prefixes) within(prefix string) []string {
	if ps.cover(prefix) {
		return []string{prefix}
	}
	first := sort.SearchStrings(ps, prefix)
	end := first
	for end < len(ps) && strings.HasPrefix(ps[end], prefix) {
		end++
	}
	return ps[first:end:end]
}
