package fence

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/semanode/sema"
)

// A list is a fence: the number of a holder, and those of the holders who were beside it when it was granted its
// hold, in descending order. An exclusive lock has one number, its token.
type list []uint64

// maxNumbers is how many numbers a fence has at most. A hold with more than a hundred beside it has one number.
const maxNumbers = 101

// refuses reports whether a resource on which the holder with this fence has written refuses the one with that number.
// It does if that one's hold had ended when this fence was made: it is older, and not named.
func (l list) refuses(number uint64) bool { return number < l[0] && !slices.Contains(l, number) }

// next returns the fence that a resource keeps after a write: the higher one, compared number by number. The kept one
// is nil before the first write. It reports false if the write is refused.
func (l list) next(came list) (keep list, ok bool) {
	switch {
	case l != nil && l.refuses(came[0]):
		return l, false
	case slices.Compare(l, came) < 0:
		return came, true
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

// parseList accepts only one spelling of each fence, so that a proxy, a log or a database that reads the same text
// cannot understand another one.
func parseList(field, text string) (list, error) {
	l := make(list, 0, min(maxNumbers, 1+strings.Count(text, ",")))
	for part := range strings.SplitSeq(text, ",") {
		number, err := strconv.ParseUint(part, 10, 64) // digits and nothing else
		if err != nil || part[0] == '0' || len(l) == maxNumbers || len(l) > 0 && number >= l[len(l)-1] {
			return nil, malformed(field, text)
		}
		l = append(l, number)
	}
	return l, nil
}

func malformed(field, value string) error {
	const most = 32
	if len(value) > most {
		value = fmt.Sprintf("%s... (%d bytes)", value[:most], len(value))
	}
	return &sema.InvalidError{Field: field, Value: value,
		Limit: "one decimal number from 1 to 18446744073709551615 without leading zeros, or up to 101 such numbers, comma-separated and descending"}
}

// Admit implements the fencing rule for resources that store the fence themselves. kept is the
// stored fence, which is empty before the first write, and fence is that of the writer. Admit
// returns the fence to store, or an error that matches [ErrStale]. The caller must prevent other
// writes between this check and its own write; see the package documentation.
//
// A fence is the result of [sema.Info.Fence], or a token in decimal.
func Admit(kept, fence string) (keep string, err error) {
	came, err := parseList("fence", fence)
	if err != nil {
		return kept, err
	}
	var before list
	if kept != "" {
		if before, err = parseList("stored fence", kept); err != nil {
			return kept, err
		}
	}
	after, ok := before.next(came)
	if !ok {
		return kept, fmt.Errorf("%w (number %d, stored fence %s)", ErrStale, came[0], kept)
	}
	return after.String(), nil
}
