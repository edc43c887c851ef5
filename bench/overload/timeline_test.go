//go:build linux

package main

import (
	"slices"
	"testing"
	"time"

	"github.com/semanode/sema/bench/overload/internal/busy"
)

const ms = time.Millisecond

func TestTimelineCountsUnfinishedCycles(t *testing.T) {
	var tl timeline
	tl.add(busy.Record{
		Until: 3000 * ms,
		Completed: []busy.Cycle{
			{Client: 1, Began: 100 * ms, Ended: 2500 * ms}, // unfinished at the end of the interval
			{Client: 0, Began: 100 * ms, Ended: 900 * ms},  // before the interval
			{Client: 0, Began: 900 * ms, Ended: 1600 * ms},
		},
		Unfinished: []busy.Cycle{{Client: 0, Began: 1600 * ms}, {Client: 1, Began: 2500 * ms}, {Client: 2, Began: 200 * ms}},
	})
	from, to := 1000*ms, 2000*ms
	if got, want := slices.Sorted(slices.Values(tl.latencies(from, to))), []float64{400, 700, 1800, 1900}; !slices.Equal(got, want) {
		t.Errorf("latencies: got %v, want %v", got, want)
	}
	if rate, stalled := tl.rate(from, to), tl.stalled(from, to); rate != 1 || stalled != 2 {
		t.Errorf("got %v cycles/s and %d stalled clients, want 1 and 2", rate, stalled)
	}
	if got := tl.allServed(from); got != nil {
		t.Errorf("all served after %v, but client 2 completed no cycle", *got)
	}
	tl.add(busy.Record{Until: 4000 * ms, Completed: []busy.Cycle{{Client: 2, Began: 200 * ms, Ended: 3500 * ms}}, Unfinished: tl.unfinished})
	if got := tl.allServed(from); got == nil || *got != 2500*ms {
		t.Errorf("all served after %s, want 2.5 s", seconds(got))
	}
}

func TestFirstGrantIgnoresLateResponses(t *testing.T) {
	tl := timeline{grants: []busy.Grant{{Created: 9, Received: 11}, {Created: 14, Received: 18}, {Created: 15, Received: 16}}}
	if first, ok := tl.firstGrant(10); !ok || first != 16 {
		t.Errorf("got %d, %v; want 16", first, ok)
	}
}

func TestRecovered(t *testing.T) {
	for name, test := range map[string]struct {
		perSecond []int
		want      time.Duration // 0 for no recovery
	}{
		"at once":            {[]int{80, 80, 80, 80, 80, 80, 80}, 2 * time.Second},
		"after a pause":      {[]int{0, 0, 0, 100, 100, 100, 100, 100, 100, 100}, 4600 * ms},
		"too low":            {[]int{70, 70, 70, 70, 70, 70, 70, 70}, 0},
		"surge and collapse": {[]int{100, 100, 100, 0, 0, 0, 0, 0, 0}, 0},
		"not yet confirmed":  {[]int{200, 200, 200, 200, 200, 200}, 0},
	} {
		r := busy.Record{Until: time.Duration(len(test.perSecond)) * time.Second}
		for second, n := range test.perSecond {
			for i := range n {
				r.Completed = append(r.Completed, busy.Cycle{Ended: time.Duration(second*n+i) * time.Second / time.Duration(n)})
			}
		}
		var tl timeline
		tl.add(r)
		if got, ok := tl.recovered(0, 80); got != test.want || ok != (test.want != 0) {
			t.Errorf("%s: got %v, %v; want %v", name, got, ok, test.want)
		}
		if got := tl.perSecond(0); !slices.Equal(got, test.perSecond) {
			t.Errorf("%s: perSecond is %v", name, got)
		}
	}
}
