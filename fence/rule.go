package fence

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/semanode/sema"
)

// A list is a parsed fence, in descending order: the holder's own number, followed by the numbers of
// the other holders at the time of its grant. The fence of an exclusive lock is just its token.
type list []uint64

// maxNumbers is the maximum length of a fence: the holder's own number and those of 100 concurrent
// holders.
const maxNumbers = 101

// rejects reports whether a resource that stores l rejects the holder with the given number. It does if
// that holder is older and not listed, because its grant had then ended before l was issued.
func (l list) rejects(number uint64) bool { return number < l[0] && !slices.Contains(l, number) }

// next returns the fence to store after a write: the higher of the two, compared number by number. l is
// nil before the first write. ok is false if the write is rejected.
func (l list) next(incoming list) (keep list, ok bool) {
	switch {
	case l != nil && l.rejects(incoming[0]):
		return l, false
	case slices.Compare(l, incoming) < 0:
		return incoming, true
	}
	return l, true
}

func (l list) String() string {
	text := make([]byte, 0, 20*len(l))
	for i, number := range l {
		if i > 0 {
			text = append(text, ',')
		}
		text = strconv.AppendUint(text, number, 10)
	}
	return string(text)
}

// parseList accepts only the canonical spelling of a fence, so that a proxy, a log or a database cannot
// interpret the same text differently.
func parseList(field, text string) (list, error) {
	l := make(list, 0, min(maxNumbers, 1+strings.Count(text, ",")))
	for part := range strings.SplitSeq(text, ",") {
		number, err := strconv.ParseUint(part, 10, 64) // accepts only digits
		outOfOrder := len(l) > 0 && number >= l[len(l)-1]
		if err != nil || part[0] == '0' || len(l) == maxNumbers || outOfOrder {
			return nil, malformed(field, text)
		}
		l = append(l, number)
	}
	return l, nil
}

func malformed(field, value string) error {
	const maxShown = 32
	if len(value) > maxShown {
		value = fmt.Sprintf("%s... (%d bytes)", value[:maxShown], len(value))
	}
	return &sema.InvalidError{Field: field, Value: value,
		Limit: "one decimal number from 1 to 18446744073709551615 without leading zeros, " +
			"or up to 101 such numbers, comma-separated and descending"}
}

// Admit implements the fencing rule for resources that store the fence themselves. kept is the
// stored fence, which is empty before the first write, and fence is that of the writer. Admit
// returns the fence to store, or an error that matches [ErrStale]. The caller must prevent other
// writes between this check and its own write; see the package documentation.
//
// A fence is the result of [sema.Info.Fence], or a token in decimal.
func Admit(kept, fence string) (keep string, err error) {
	incoming, err := parseList("fence", fence)
	if err != nil {
		return kept, err
	}
	var before list
	if kept != "" {
		if before, err = parseList("stored fence", kept); err != nil {
			return kept, err
		}
	}
	after, ok := before.next(incoming)
	if !ok {
		return kept, fmt.Errorf("%w (number %d, stored fence %s)", ErrStale, incoming[0], kept)
	}
	return after.String(), nil
}
