package lockhistory

import (
	"testing"
	"time"

	"github.com/semanode/sema"
)

// The lock is granted while the leader's clock is an hour ahead. The node skips only later entries, whose times are right.
func TestGapMustCoverRemovalOfLockGrantedUnderWrongClock(t *testing.T) {
	removedAt := time.Date(2000, 1, 1, 12, 0, 0, 0, time.UTC)
	record := sema.HistoryRecord{Token: 1, Parts: []sema.Part{{Name: "a"}}, GrantedAt: removedAt.Add(time.Hour)}
	log := &Log{
		locks:      []*lock{{HistoryRecord: record, grantIndex: 5, endIndex: 15, removedAt: removedAt}},
		wrongClock: []uint64{5},
	}
	for name, tt := range map[string]struct {
		from, to time.Duration // relative to the removal
		accepted bool
	}{
		"around the removal": {-time.Minute, time.Minute, true},
		"before the removal": {-time.Minute, -time.Second, false},
		"after the removal":  {time.Second, time.Minute, false},
	} {
		node := Node{Index: 20, Snapshots: []Snapshot{{Index: 10}, {Index: 20, Loaded: true}}}
		node.Coverage.Gaps = []sema.HistoryGap{{From: removedAt.Add(tt.from), To: removedAt.Add(tt.to), Reason: "snapshot"}}
		if _, err := log.Check(node); (err == nil) != tt.accepted {
			t.Errorf("gap %s: Check returned %v, want accepted = %v", name, err, tt.accepted)
		}
	}
}
