package testcluster

import (
	"context"
	"errors"
	"fmt"
	"math/bits"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/testkit/oracle"
)

// ServesWithin returns the limit for the "serves" check: how long a cluster with a healthy majority
// may take to grant a lock. It allows for two to four election rounds, although one is typical, and
// for clients to find the new leader.
func ServesWithin(electionTimeout time.Duration) time.Duration {
	return 5*time.Second + 5*electionTimeout
}

// servingMonitor collects the input of the "serves" check: the periods in which a majority was healthy,
// and the times at which a probing client was granted a lock.
type servingMonitor struct {
	c            *Cluster
	nemesis      *nemesis
	at           func(time.Time) time.Duration // converts to the history's time base
	limit        time.Duration
	healthySince map[uint]*oracle.Period // by majority, as a bit set of nodes
	serving      oracle.Serving

	mu      sync.Mutex
	granted []time.Duration
}

// monitorServing monitors a cluster until work is done.
func monitorServing(work context.Context, c *Cluster, n *nemesis, at func(time.Time) time.Duration) (oracle.Serving, error) {
	a := &servingMonitor{c: c, nemesis: n, at: at, limit: ServesWithin(c.opts.ElectionTimeout), healthySince: map[uint]*oracle.Period{}}
	prober, err := c.newClient("prober", c.opts.Seed, endpoints(c.IDs()))
	if err != nil {
		return a.serving, err
	}
	defer c.closeClient(prober)
	var probes sync.WaitGroup
	defer probes.Wait()
	ticker := time.NewTicker(a.limit / 6)
	defer ticker.Stop()
	for i := 0; ; i++ {
		a.checkMajorities()
		probes.Go(func() { a.probe(work, prober, fmt.Sprintf("probe%d", i%64)) })
		select {
		case <-ticker.C:
		case <-work.Done():
			return a.result(), nil
		}
	}
}

// probe acquires a semaphore that only probes use. An earlier probe's lock on it has expired by now.
// Reclaiming that lock also takes a working leader and a log entry, so it counts as a grant.
func (a *servingMonitor) probe(work context.Context, prober *Client, name string) {
	ctx, cancel := context.WithTimeout(work, 2*a.limit)
	defer cancel()
	info, err := prober.Acquire(ctx, name, "prober", sema.MinTimeout)
	// The leader keeps the last capacity of a member that it cannot reach, even if that member has recovered since.
	stillFull := errors.Is(err, sema.ErrFull) && a.partitioned(a.c.IDs())
	overQuota := errors.As(err, new(*sema.LimitError)) // only the log can decide that
	failed := err != nil && !stillFull && !overQuota
	if failed || info.Status == sema.OwnedBySomeoneElse {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.granted = append(a.granted, a.at(time.Now()))
}

// partitioned reports whether any two of the nodes cannot reach each other.
func (a *servingMonitor) partitioned(ids []string) bool {
	for i, id := range ids {
		if slices.ContainsFunc(ids[:i], func(other string) bool { return !a.c.net.Connected(id, other) }) {
			return true
		}
	}
	return false
}

// checkMajorities records which majorities are healthy now.
func (a *servingMonitor) checkMajorities() {
	now := a.at(time.Now())
	for set := uint(0); set < 1<<len(a.c.machines); set++ {
		if bits.OnesCount(set) != len(a.c.machines)/2+1 {
			continue
		}
		healed, healthy := a.healthy(set)
		p := a.healthySince[set]
		if p != nil && (!healthy || a.at(healed) > p.From) { // a fault may have come and gone since the last check
			a.serving.Healthy = append(a.serving.Healthy, *p)
			delete(a.healthySince, set)
			p = nil
		}
		if healthy && p == nil {
			p = &oracle.Period{From: now, What: strings.Join(a.names(set), ", ")}
			a.healthySince[set] = p
		}
		if p != nil {
			p.To = now
		}
	}
}

// healthy reports whether all nodes in a set are serving and connected to each other, and when their
// last fault ended.
func (a *servingMonitor) healthy(set uint) (healed time.Time, healthy bool) {
	ids := a.names(set)
	for _, id := range ids {
		disabled, ended := a.nemesis.disabled(id)
		if disabled || !a.c.machine(id).isVoter() {
			return healed, false
		}
		if ended.After(healed) {
			healed = ended
		}
	}
	return healed, !a.partitioned(ids)
}

func (a *servingMonitor) names(set uint) (ids []string) {
	for i, m := range a.c.machines {
		if set&(1<<i) != 0 {
			ids = append(ids, m.id)
		}
	}
	return ids
}

// result returns what was recorded. Probes may still be in flight.
func (a *servingMonitor) result() oracle.Serving {
	for _, p := range a.healthySince {
		a.serving.Healthy = append(a.serving.Healthy, *p)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.serving.Granted = slices.Clone(a.granted)
	a.serving.Faults = a.nemesis.periods(a.at)
	return a.serving
}
