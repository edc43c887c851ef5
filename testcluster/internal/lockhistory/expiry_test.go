package lockhistory

import (
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
)

// The lock has a TTL of one minute. There is an outage of ten minutes during it, and one of an hour after it.
func TestExpiredLockIsProlongedOnlyByEarlierOutages(t *testing.T) {
	start := time.Date(2000, 1, 1, 12, 0, 0, 0, time.UTC)
	record := sema.HistoryRecord{Token: 1, Parts: []sema.Part{{Name: "a"}}, GrantedAt: start, Duration: time.Minute, End: sema.EndExpired}
	l := &lock{HistoryRecord: record, grantIndex: 1, endIndex: 5, deadline: fsm.Time(time.Minute), expired: true}
	log := &Log{locks: []*lock{l}, byToken: map[uint64]*lock{1: l}}
	var previous fsm.Time
	for _, entry := range []struct{ clock, wall time.Duration }{
		{0, 0}, {time.Second, 10*time.Minute + time.Second}, {time.Minute, 11 * time.Minute}, {time.Minute, 71 * time.Minute},
	} {
		log.timeline.add(previous, fsm.Time(entry.clock), start.Add(entry.wall).UnixNano())
		previous = fsm.Time(entry.clock)
	}
	for blockedUntil, accepted := range map[time.Time]bool{{}: false, start.Add(11 * time.Minute): true, start.Add(71 * time.Minute): false} {
		record.BlockedUntil = blockedUntil
		node := Node{Index: 5}
		node.Records = []sema.HistoryRecord{record}
		c := checker{Log: log, node: node}
		if c.checkRecords(); (len(c.errs) == 0) != accepted {
			t.Errorf("blocked until %v: got %v, want accepted = %v", blockedUntil, c.errs, accepted)
		}
	}
}
