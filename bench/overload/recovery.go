//go:build linux

package main

import (
	"context"
	"errors"
	"syscall"
	"time"

	"github.com/semanode/sema/bench/overload/internal/busy"
)

// recovery is the result of one fault.
type recovery struct {
	Fault  string `json:"fault"`
	Before point  `json:"before"`
	// FirstGrant is the time from the fault, or from the restart of the majority, to the first new grant. It is nil if
	// there was none.
	FirstGrant *time.Duration `json:"firstGrant"`
	// Recovered is the time from the first new grant until the rate had recovered. It is nil if it did not.
	Recovered *time.Duration `json:"recovered"`
	Errors    map[string]int `json:"errors,omitempty"` // since the fault, by message
	PeakRSS   []int64        `json:"peakRSS"`          // bytes, of the nodes that run at the end
	PerSecond []int          `json:"perSecond"`        // completed cycles in each second since the fault
	Losses    *busy.Losses   `json:"losses"`           // nil without holders
	Finished  bool           `json:"finished"`
}

// recovery measures the rate of a new cluster, injects a fault, and waits for the rate to recover.
func (b *bench) recovery(ctx context.Context, fault string) (r recovery, err error) {
	r.Fault = fault
	holders := b.Holders
	if fault == majorityCase { // no client can keep a lock through an outage that is longer than its TTL
		holders = 0
	}
	t, err := b.start(ctx, setup{name: fault, system: busy.GRPC, locks: holders, cores: b.Cores})
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, t.stop()) }()
	if r.Before, err = t.measurePoint(ctx, b.RecoveryClients); err != nil {
		return r, err
	}
	if err := t.findLeader(ctx, leaderTimeout); err != nil {
		if ctx.Err() != nil || !r.Before.collapsed() {
			return r, err
		}
		b.logf("%s: skipped, because the cluster has collapsed and reports no leader", fault)
		r.Finished = true
		return r, nil
	}
	b.logf("%s: %s", fault, b.faultTitle(fault))
	injected, restored, err := t.inject(ctx, fault)
	if err != nil {
		return r, err
	}
	var tl timeline
	for r.Recovered == nil && tl.until < restored+b.Observe {
		if err := busy.Sleep(ctx, min(time.Second, b.Observe)); err != nil {
			return r, err
		}
		if err := t.collect(&tl); err != nil {
			return r, err
		}
		if first, ok := tl.firstGrant(injected); ok {
			r.FirstGrant = new(first - restored)
			if at, ok := tl.recovered(first, recoveryShare*r.Before.Rate); ok {
				r.Recovered = new(at - first)
			}
		}
	}
	r.Errors = tl.errors
	r.PerSecond = tl.perSecond(injected)
	b.logf("%s: first new grant: %s; recovery after it: %s", fault, seconds(r.FirstGrant), seconds(r.Recovered))
	b.logDetails(r.PerSecond, r.Errors)
	if r.PeakRSS, err = t.peakRSS(); err == nil && holders > 0 {
		r.Losses, err = t.checkHolders(ctx)
	}
	r.Finished = err == nil
	return r, err
}

// inject injects a fault. It returns the time by which the fault had taken effect, and the time since which a majority
// of the nodes has been running.
func (t *testbed) inject(ctx context.Context, fault string) (injected, restored busy.Time, err error) {
	restored = busy.Now()
	switch fault {
	case freezeCase:
		err = t.cluster.Node(t.leader).Signal(syscall.SIGSTOP)
	case killCase:
		t.killed = t.nodes()[:1]
	case majorityCase:
		t.killed = t.nodes()[:2]
	}
	for _, i := range t.killed { // signal all before waiting for any, so that no new leader is elected in between
		err = errors.Join(err, t.cluster.Node(i).Signal(syscall.SIGKILL))
	}
	injected = busy.Now()
	for _, i := range t.killed {
		err = errors.Join(err, t.cluster.Node(i).Kill())
	}
	if err != nil || fault != majorityCase {
		return injected, restored, err
	}
	if err := busy.Sleep(ctx, injected+t.Outage-busy.Now()); err != nil {
		return 0, 0, err
	}
	restored = busy.Now()
	for _, i := range t.killed {
		if err := t.cluster.Node(i).Start(); err != nil {
			return 0, 0, err
		}
	}
	t.killed = nil
	return injected, restored, nil
}
