package sema

import (
	"fmt"
	"strings"
	"time"
)

// Deadlock describes a suspected deadlock: requests that wait for each other's locks. It is suspected because
// the leader relies on the nesting that clients declare, and a holder may not really be waiting for its nested
// request. The leader only reports it; no request fails.
type Deadlock struct {
	Since   time.Time // when the leader first reported it, in wall-clock time (UTC)
	Waiters []DeadlockWaiter
}

// DeadlockWaiter is one of the requests in a [Deadlock].
type DeadlockWaiter struct {
	Owner      string
	Holds      []string // the names of the locks under which the request runs; empty if it only blocks a queue
	WaitingFor string
}

// String describes the deadlock and how to avoid it, on one line.
func (d Deadlock) String() string {
	waiters := make([]string, len(d.Waiters))
	for i, w := range d.Waiters {
		if len(w.Holds) == 0 {
			waiters[i] = fmt.Sprintf("%s waits for %q", orUnknown(w.Owner), w.WaitingFor)
			continue
		}
		holds := make([]string, len(w.Holds))
		for j, name := range w.Holds {
			holds[j] = fmt.Sprintf("%q", name)
		}
		waiters[i] = fmt.Sprintf("%s holds %s and waits for %q", orUnknown(w.Owner), strings.Join(holds, ", "), w.WaitingFor)
	}
	return "suspected deadlock: " + strings.Join(waiters, "; ") + "; acquire these names together in one multi-lock"
}
