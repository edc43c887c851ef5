package testcluster

import (
	"math"
	"time"

	"github.com/semanode/sema/fsm"
)

// expiryPollInterval is shorter than any practical TTL, so that an expiryWatch sees every renewal.
const expiryPollInterval = 50 * time.Millisecond

// expiryWatch detects that a lock expires and is granted again. It reads the nodes' state directly, so faults do not
// delay it.
type expiryWatch struct {
	c          *Cluster
	held       []fsm.Deadline    // the unexpired locks at the previous poll
	expired    map[string]uint64 // by name, the token of a lock that has expired since the first poll
	takenOver  bool              // one of those names has a newer holder now
	longestTTL time.Duration
}

func (w *expiryWatch) poll() {
	state := w.newestState()
	if state == nil {
		return
	}
	now := state.Clock()
	for _, lock := range w.held {
		if renewed, held := state.DeadlineOf(lock.Name, lock.Token); held {
			lock = renewed
		}
		if lock.At <= now {
			w.expired[lock.Name] = lock.Token
		}
	}
	w.held = w.held[:0]
	state.Deadlines("", math.MaxInt32, func(lock fsm.Deadline) {
		if !lock.Finished && lock.At > now {
			w.held = append(w.held, lock)
		}
	})
	w.takenOver = false
	for _, lock := range w.held {
		if token, expired := w.expired[lock.Name]; expired && lock.Token > token {
			w.takenOver = true
		}
		_, ttl := state.LeaseOf(lock.Name, lock.Token)
		w.longestTTL = max(w.longestTTL, ttl)
	}
}

// newestState returns the most advanced state among the nodes that are not paused, or nil if all are.
func (w *expiryWatch) newestState() (newest *fsm.Machine) {
	for _, m := range w.c.machines {
		if m.gate.IsShut() {
			continue
		}
		if state := m.replica(); newest == nil || state.Clock() > newest.Clock() {
			newest = state
		}
	}
	return newest
}
