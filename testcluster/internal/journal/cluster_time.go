package journal

import (
	"fmt"
	"time"

	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/testkit/oracle"
)

// maxClockRate exceeds the rate of the fastest raw clock that a built-in fault produces.
const maxClockRate = 1.01

// CheckClusterTime checks that time without a leader does not count against TTLs. Within a term,
// cluster time may advance by at most the time since the term's first entry was stored.
func (j *Journal) CheckClusterTime(log oracle.Journal) error {
	terms := j.terms()
	var term uint64
	var base, clock fsm.Time // cluster time at the start of the term, and at the current entry
	for _, e := range log {
		if e.Batch.Term != e.Term {
			continue // an entry stamped in another term does not advance cluster time
		}
		if e.Term != term {
			term = e.Term
			base = clock
		}
		clock = max(clock, e.Batch.Clock)
		led := e.At - terms[term]
		if passed := time.Duration(clock - base); float64(passed) > float64(led)*maxClockRate+float64(time.Millisecond) {
			return fmt.Errorf("entry %d records %v of cluster time in term %d, "+
				"but that term's leader was elected only %v before the entry was stored: "+
				"time without a leader was counted against TTLs", e.Index, passed, term, led)
		}
	}
	return nil
}
