//go:build linux

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/semanode/sema/bench/internal/stat"
	"github.com/semanode/sema/bench/overload/internal/busy"
)

// sweep is the result of one system.
type sweep struct {
	System string       `json:"system"`
	Points []point      `json:"points"`
	Losses *busy.Losses `json:"losses"` // nil if the sweep did not finish
}

// point is the result for one number of busy clients.
type point struct {
	Clients   int            `json:"clients"`
	Settled   *time.Duration `json:"settled"` // from the burst until every client had completed a cycle; nil if some never did
	Rate      float64        `json:"rate"`    // completed cycles per second
	P50       float64        `json:"p50ms"`
	P99       float64        `json:"p99ms"`
	Stalled   int            `json:"stalled"`          // clients that completed no cycle
	Errors    map[string]int `json:"errors,omitempty"` // since the burst, by message
	Lost      int            `json:"lost"`             // losses that holders have reported since the cluster started
	Leader    string         `json:"leader"`
	PeakRSS   []int64        `json:"peakRSS"`   // bytes: the leader, the followers and any gateway
	Cores     []float64      `json:"cores"`     // the same processes, and then all clients together
	PerSecond []int          `json:"perSecond"` // completed cycles in each second since the burst
}

// sweep adds busy clients to one cluster in steps. After an error, it returns the points so far.
func (b *bench) sweep(ctx context.Context, system string) (s sweep, err error) {
	s.System = system
	t, err := b.start(ctx, setup{name: system, system: system, locks: b.Holders, cores: b.Cores})
	if err != nil {
		return s, err
	}
	defer func() { err = errors.Join(err, t.stop()) }()
	for _, n := range b.Clients {
		p, err := t.measurePoint(ctx, n)
		if err != nil {
			return s, err
		}
		s.Points = append(s.Points, p)
	}
	if s.Losses, err = t.checkHolders(ctx); err == nil {
		b.logf("%s: lost locks: %s %s", system, lossesText(s.Losses), s.Losses.Cause)
	}
	return s, err
}

// measurePoint raises the number of busy clients in one burst, waits for them and for the warm-up, and measures.
func (t *testbed) measurePoint(ctx context.Context, clients int) (point, error) {
	burst := t.burst(clients)
	var tl timeline
	if err := t.warmUp(ctx, &tl, burst); err != nil {
		return point{}, err
	}
	defer t.startProfiles(ctx, fmt.Sprint(t.name, "-", clients))()
	return t.measureWindow(ctx, &tl, burst)
}

// burst raises the number of busy clients, and returns the time at which it did.
func (t *testbed) burst(clients int) busy.Time {
	now := busy.Now()
	t.load.GrowTo(clients)
	return now
}

// warmUp waits for the clients of a burst, and then for -warmup.
func (t *testbed) warmUp(ctx context.Context, tl *timeline, burst busy.Time) error {
	if err := t.settle(ctx, tl, burst); err != nil {
		return err
	}
	warm := time.Now().Add(t.Warmup)
	// The leader only labels the figures. If the cluster is too busy to report it, the last known one is used.
	_ = t.findLeader(ctx, t.Warmup)
	return busy.Sleep(ctx, time.Until(warm))
}

// measureWindow measures for -duration. tl holds the records since the burst.
func (t *testbed) measureWindow(ctx context.Context, tl *timeline, burst busy.Time) (point, error) {
	from := busy.Now()
	before, errBefore := t.cpuTimes()
	if err := busy.Sleep(ctx, t.Duration); err != nil {
		return point{}, err
	}
	after, errAfter := t.cpuTimes()
	to := busy.Now()
	errCollect := t.collect(tl)
	peaks, errPeaks := t.peakRSS()
	losses, errLosses := t.holders.Reported(ctx)
	if err := cmp.Or(errCollect, errLosses, errBefore, errAfter, errPeaks); err != nil { // the first two report crashes
		return point{}, err
	}

	latencies := tl.latencies(from, to)
	p := point{Clients: len(tl.unfinished), Settled: tl.allServed(burst), Rate: tl.rate(from, to),
		P50: stat.Percentile(latencies, 50), P99: stat.Percentile(latencies, 99),
		Stalled: tl.stalled(from, to), Errors: tl.errors, Lost: losses.Reported, Leader: nodeName(t.leader), PeakRSS: peaks,
		PerSecond: tl.perSecond(burst)}
	for i := range after {
		p.Cores = append(p.Cores, float64(after[i]-before[i])/float64(to-from))
	}
	t.logf("%s, %s clients: all served: %s; %s cycles/s, p99 %s ms, %d stalled, %d locks lost; leader %s, cores %.2f", t.name, count(p.Clients),
		seconds(p.Settled), stat.Figure(p.Rate), stat.Figure(p.P99), p.Stalled, p.Lost, p.Leader, p.Cores)
	t.logDetails(p.PerSecond, p.Errors)
	return p, nil
}

// settle waits until every client has completed a cycle since the burst, but no longer than -settle. A fixed warm-up
// would let the cost of connecting lower the rate before a fault, and so make the recovery look faster.
func (t *testbed) settle(ctx context.Context, tl *timeline, burst busy.Time) error {
	for busy.Now() < burst+t.Settle {
		if err := busy.Sleep(ctx, min(500*time.Millisecond, t.Duration)); err != nil {
			return err
		}
		if err := t.collect(tl); err != nil || tl.allServed(burst) != nil {
			return err
		}
	}
	return nil
}

// logDetails logs the cycles in each second and the most frequent errors.
func (b *bench) logDetails(perSecond []int, errs map[string]int) {
	b.logf("    each second: %v", perSecond)
	messages := slices.SortedFunc(maps.Keys(errs), func(a, b string) int { return cmp.Compare(errs[b], errs[a]) })
	for _, message := range messages[:min(len(messages), 4)] {
		b.logf("    %d × %s", errs[message], message)
	}
}
