package lockhistory

import (
	"slices"
	"sort"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
)

// minOutage is the shortest period without a leader that a node's history distinguishes from clock drift.
const minOutage = 200 * time.Millisecond

// A timeline converts cluster time to the wall-clock time at which the cluster reached it.
type timeline struct {
	offsets []offset
	drift   time.Duration // the sum of the changes that are too small for an outage
	setBack bool          // the wall clock went back, so a node cannot order the outages
}

// An offset is the difference between the wall clock and cluster time, once cluster time has passed after.
type offset struct {
	after fsm.Time
	value time.Duration
}

// add records the times of an entry. previous is the cluster time of the entry before it.
func (t *timeline) add(previous, clock fsm.Time, wall int64) {
	next := offset{previous, time.Duration(wall - int64(clock))}
	if len(t.offsets) > 0 {
		switch change := next.value - t.offsets[len(t.offsets)-1].value; {
		case change == 0:
			return
		case change <= -minOutage:
			t.setBack = true
		case change < minOutage:
			t.drift += change.Abs()
		}
	}
	t.offsets = append(t.offsets, next)
}

// wall returns when cluster time reached clock. The timeline must not be empty.
func (t *timeline) wall(clock fsm.Time) time.Time {
	later := sort.Search(len(t.offsets), func(i int) bool { return t.offsets[i].after >= clock })
	return time.Unix(0, int64(clock)).Add(t.offsets[max(later-1, 0)].value).UTC()
}

// checkExpiry checks that the record of an expired lock includes the outages before its expiry, and none after it.
// The node must have applied every entry since the grant.
func (c *checker) checkExpiry(got sema.HistoryRecord, l *lock) {
	if c.timeline.setBack {
		return
	}
	expiry := c.timeline.wall(l.deadline)
	tolerance := time.Second + c.timeline.drift
	end := got.GrantedAt.Add(got.Duration)
	last := slices.MaxFunc([]time.Time{end, got.BlockedUntil}, time.Time.Compare)
	if got.BlockedUntil.After(expiry.Add(tolerance)) || last.Before(expiry.Add(-tolerance)) {
		c.errorf("token %d expired at %v, but its record ends at %v and is blocked until %v", got.Token, expiry, end, got.BlockedUntil)
	}
}
