package fsm_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
)

func TestOccupancyCountsValidHoldersAndWaiters(t *testing.T) {
	const shards = 300 // several pages
	m := machineAt(t, fsm.Level)
	fill(t, m, shards, func(i int) fsm.Command { return acquire(fmt.Sprint("shards/", i), 0, 0) })
	short := withTerms(sema.Terms{Permits: 3}, "pool", 2, false)
	short.Timeout = time.Second
	granted := apply(t, m, entryOf(t, at(0),
		withTerms(sema.Terms{Permits: 3, AtLeast: time.Hour}, "pool", 1, false),
		short,
		withTerms(sema.Terms{Permits: 3}, "pool", 3, false),
		withTerms(sema.Terms{Permits: 3}, "pool", 4, true),
		acquire("pool2", 0, 0),
		acquire("shards", 0, 0),
		acquire("shards0", 0, 0),
		waiting("shards/0", 201, 1),
		waiting("shards/99", 202, 1),
	))
	apply(t, m, entryOf(t, at(0), fsm.Command{Kind: fsm.Release, Name: "pool", Token: granted[0].Info.Token}))
	for _, c := range []struct {
		name string
		now  time.Duration
		want fsm.Occupancy
	}{
		{"pool", 0, fsm.Occupancy{Holders: 2, Waiters: 1}},
		{"pool", time.Second, fsm.Occupancy{Holders: 1, Waiters: 1}},
		{"shards", 0, fsm.Occupancy{Holders: 1}},
		{"shards/", 0, fsm.Occupancy{Holders: shards, Waiters: 2}},
		{"shards/", 10 * time.Second, fsm.Occupancy{Waiters: 2}},
		{"poo", 0, fsm.Occupancy{}},
		{"other/", 0, fsm.Occupancy{}},
	} {
		got, err := m.Occupancy(t.Context(), c.name, fsm.Time(c.now))
		if err != nil || got != c.want {
			t.Errorf("%s after %v: got %+v, %v, want %+v", c.name, c.now, got, err, c.want)
		}
	}
}
