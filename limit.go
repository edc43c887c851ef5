package sema

import (
	"fmt"
	"time"
	"unique"
)

// MaxLimits is the maximum number of names that have a [Limit] in one cluster.
const MaxLimits = 1000

// PausedName is what the [Reservation] that represents a pause waits for. See [Limit].
const PausedName = "(paused)"

// Limit is a permit limit that an operator has stored for one name. It applies in addition to the permit limits
// that callers state, so it can only prevent a grant. It ends no lock and never expires. A request whose weight
// exceeds a positive limit runs alone.
//
// A name with the limit 0 is paused. It stays in use: reads show a reservation that has the limit's owner and
// waits for [PausedName].
type Limit struct {
	Name    string
	Permits int // 0 to MaxPermits
	// Owner is the descriptive label of the operator. It is "somebody else" if the caller may not read the name.
	Owner string
	// Since is when the limit was set, in wall-clock time (UTC).
	Since time.Time
}

// String returns a text such as "limited to 5 by alice" or "paused by alice".
func (l Limit) String() string {
	if l.Permits == 0 {
		return "paused by " + orUnknown(l.Owner)
	}
	return fmt.Sprintf("limited to %d by %s", l.Permits, orUnknown(l.Owner))
}

// LimitChange is the result of setting or clearing a [Limit].
type LimitChange struct {
	// Previous is nil if the name had no limit, or if Repeated is true.
	Previous *Limit
	// Repeated is true if an earlier copy of the request made the change. This copy changed nothing.
	Repeated bool
	// Holding and Waiting are the numbers of holders and waiters after the change.
	Holding, Waiting int
	// PermitLimit is the smallest permit limit that the holders and the first waiter state, or 0 if none states one.
	PermitLimit int
}

// Limit returns the limit that an operator has stored for the name, or nil. Reads, refusals and queue positions
// report it. Grants, renewals and lists of holders do not.
func (i Info) Limit() *Limit {
	handle := i.loadDetails().limit
	if handle == (unique.Handle[Limit]{}) {
		return nil
	}
	limit := handle.Value()
	return &limit
}

// SetLimit sets the value that Limit returns. It is intended for transport implementations.
func (i *Info) SetLimit(limit *Limit) {
	d := i.loadDetails()
	d.limit = unique.Handle[Limit]{}
	if limit != nil {
		d.limit = unique.Make(*limit)
	}
	i.storeDetails(d)
}
