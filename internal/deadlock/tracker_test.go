package deadlock

import (
	"testing"
	"time"
)

func TestTrackerConfirmsWithSecondPass(t *testing.T) {
	cycle := func(tickets ...uint64) (c Cycle) {
		for _, n := range tickets {
			c.Members = append(c.Members, Member{Ticket: n})
		}
		return c
	}
	var tracker Tracker
	for i, pass := range []struct {
		found      []Cycle
		all, added int
		since      int64
	}{
		{found: []Cycle{cycle(1, 2)}},
		{found: []Cycle{cycle(1, 3)}},
		{found: []Cycle{cycle(1, 3), cycle(4)}, all: 1, added: 1, since: 2},
		{found: []Cycle{cycle(1, 3)}, all: 1, since: 2},
		{},
		{found: []Cycle{cycle(1, 3), cycle(4)}},
	} {
		all, added := tracker.Update(pass.found, time.Unix(int64(i), 0))
		wrongSince := len(all) > 0 && all[0].Since.Unix() != pass.since
		if len(all) != pass.all || len(added) != pass.added || wrongSince {
			t.Errorf("pass %d: got %v, new %v, want %+v", i, all, added, pass)
		}
	}
}
