package testcluster

import (
	"fmt"
	"time"

	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/testcluster/history"
)

// maxClockRate is above the rate of the fastest clock that a fault makes, see clockFaults.
const maxClockRate = 1.01

// checkClusterTime checks that no hold loses time while there is no leader. Cluster time must stand still then: within
// a term it may advance only by the time since the term's first entry was on a disk.
func checkClusterTime(log history.Journal, terms map[uint64]time.Duration) error {
	var term uint64
	var base, clock fsm.Time // when the term began, and now
	for _, e := range log {
		if e.Batch.Term != e.Term {
			continue // does not change cluster time
		}
		if e.Term != term {
			term, base = e.Term, clock
		}
		clock = max(clock, e.Batch.Clock)
		led := e.At - terms[term]
		if passed := time.Duration(clock - base); float64(passed) > float64(led)*maxClockRate+float64(time.Millisecond) {
			return fmt.Errorf("entry %d records %v of cluster time in term %d, but that term's leader was elected only %v before the entry was stored: "+
				"time without a leader was counted against TTLs", e.Index, passed, term, led)
		}
	}
	return nil
}
