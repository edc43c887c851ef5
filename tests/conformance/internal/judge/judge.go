// Package judge decides whether measured delays were within the lease contract of docs/concepts/guarantees.md.
//
// It does not know when or where a client sent its requests, so it assumes the worst time and the worst node. Missing
// measurements count as a failed node. Load on the machine can therefore excuse a client, but cannot convict one.
package judge

import (
	"slices"
	"time"
)

const (
	// Spare is the time by which the measurements must stay below each bound of the contract.
	Spare = time.Second
	// MaxResponseTime is the response time from which a node does not count as working.
	MaxResponseTime = 10 * time.Second
	// DrainTime is how long the suite lets renewals that are already in transit arrive.
	DrainTime = 2 * time.Second

	// The cluster keeps the position of a disconnected waiter for retention, and longer after a leader change. A waiter
	// may use up detection before it leaves its node.
	retention = 5 * time.Second
	detection = 3 * time.Second
	// maxFailover is the longest failover across which a waiter is judged.
	maxFailover = 4 * time.Second
	// maxBalancedResponseTime is the response time of a node from which a waiter that is balanced to it is not judged.
	maxBalancedResponseTime = time.Second
	// slowResponseTime is the response time from which a waiter may leave a node that works.
	slowResponseTime = time.Second
)

// Lease holds the parameters of a lock.
type Lease struct{ TTL, WindDown, DriftMargin time.Duration }

// Budget returns the time that one renewal may take.
func (l Lease) Budget() time.Duration { return l.TTL*2/3 - l.WindDown - l.DriftMargin }

func (l Lease) switchTime() time.Duration {
	return min(max(l.TTL/15, 100*time.Millisecond), 2*time.Second)
}

// MustKeepLock reports whether every renewal that started in a span had to succeed in time.
func (m Measurements) MustKeepLock(l Lease, s Span) bool {
	return m.SlowestRenewal(l, s)+Spare < l.Budget()
}

// SlowestRenewal returns the longest time that the contract allows for a renewal that started in a span. It returns at
// most the budget.
func (m Measurements) SlowestRenewal(l Lease, s Span) (longest time.Duration) {
	sets := subsets(len(m.Nodes))
	for start := s.From; start < s.To+Interval && longest < l.Budget(); start += Interval {
		// The contract holds for every choice of the working nodes and of the failover's end, so the best one applies.
		best := l.Budget()
		for failover := time.Duration(0); failover < best; failover += Interval {
			for _, working := range sets {
				best = min(best, m.renewalTime(l, start, failover, working))
			}
		}
		longest = max(longest, best)
	}
	return longest
}

// renewalTime returns R + F + k*S, plus the stalls of the driver.
func (m Measurements) renewalTime(l Lease, start, failover time.Duration, working []int) time.Duration {
	stalled := m.stalled(Span{start - Spare, start + l.Budget()})
	after := func(switches int) time.Duration {
		sent := Span{start + failover, start + failover + time.Duration(switches)*l.switchTime() + stalled}
		// Connecting takes a round trip. A client may not have replaced a connection that it lost earlier.
		if switches > 0 || m.disrupted(Span{start - l.TTL, start}) {
			sent.To += m.slowest(working, sent)
		}
		return sent.To + m.slowest(working, sent) - start
	}
	switches := len(m.Nodes) - len(working)
	// A renewal may use a connection that another try has just opened.
	switches += m.balancedToOthers(working, Span{start - l.switchTime(), start + l.Budget()})
	if total := after(switches); failover == 0 && !m.disrupted(Span{start, start + total}) {
		return total
	}
	return after(switches + 1)
}

// subsets returns all subsets of the nodes except the empty one.
func subsets(nodes int) (sets [][]int) {
	for n := range nodes {
		for _, set := range sets {
			sets = append(sets, append(slices.Clone(set), n))
		}
		sets = append(sets, []int{n})
	}
	return sets
}

// MustKeepPosition reports whether a waiter had to keep its queue position throughout a span.
func (m Measurements) MustKeepPosition(s Span) bool {
	for _, c := range m.Balanced {
		if c.At <= s.To && !m.servesWaiter(c) {
			return false
		}
	}
	for at := s.From; at < s.To; at += Interval {
		if !m.canRejoin(Span{at, min(at+retention, s.To)}) {
			return false
		}
	}
	return true
}

// MustReceiveGrant reports whether a grant at the given time had to reach its waiter before the lock expired. If all nodes
// are slow, the waiter may leave each of them once before it stays for a response.
func (m Measurements) MustReceiveGrant(l Lease, granted time.Duration) bool {
	sent := granted // the request whose response the waiter receives
	for range m.Nodes {
		if m.hasFastNode(sent) {
			break
		}
		sent += detection
	}
	if sent == granted {
		return true
	}
	arrival := sent + m.waiterResponseTime(sent) + m.stalled(Span{granted, granted + l.TTL})
	return arrival+Spare < granted+l.TTL
}

// hasFastNode reports whether any node responded quickly to a request that was sent at the given time, or had an outage.
func (m Measurements) hasFastNode(sent time.Duration) bool {
	return slices.ContainsFunc(m.Nodes, func(n Node) bool { return m.waiterResponseTimeOf(n, sent) < slowResponseTime })
}

// servesWaiter reports whether a load balancer has selected a node that works and responds quickly. At any other, a
// waiter may need the detection time again, and a late heartbeat makes it fall back to probes, which can reach any node.
func (m Measurements) servesWaiter(c Connection) bool {
	n := m.Nodes[c.Node]
	firstUse := Span{c.At, c.At + Spare}
	probes := n.around(firstUse)
	if probes == nil || firstUse.overlapsAny(n.Outages) {
		return false
	}
	return !slices.ContainsFunc(probes, func(p Probe) bool { return m.withoutFailover(p) >= maxBalancedResponseTime })
}

// canRejoin reports whether a waiter that was disconnected at the start of a span had to repeat its request in time.
func (m Measurements) canRejoin(s Span) bool {
	var failed int
	for _, n := range m.Nodes {
		if s.overlapsAny(n.Outages) {
			failed++
		}
	}
	// Without a failure, a waiter is disconnected only while it replaces a request that has ended.
	needed := max(m.waiterResponseTime(s.From), m.inTransit(s.From))
	if m.disrupted(Span{s.From, s.From + Interval}) {
		var moving time.Duration // a new connection, and the request
		for at := s.From + needed; at <= s.To; at += Interval {
			connecting := m.waiterResponseTime(at)
			moving = max(moving, connecting+m.waiterResponseTime(at+connecting))
		}
		needed += detection + moving
	}
	// A waiter that meets a second failed node needs the detection time twice.
	return failed < 2 && needed+m.stalled(s)+Spare < retention
}

// inTransit returns the age of the oldest pending request to a node without an outage. It shows that a node was slow just
// before it failed.
func (m Measurements) inTransit(at time.Duration) (longest time.Duration) {
	for _, n := range m.Nodes {
		for _, p := range n.Probes {
			if soFar := (Span{p.From, at}); p.From < at && at < p.To && !soFar.overlapsAny(n.Outages) {
				longest = max(longest, m.withoutFailover(Probe{soFar, true}))
			}
		}
	}
	return longest
}

// waiterResponseTime returns the longest response time of a request to a node without an outage.
func (m Measurements) waiterResponseTime(sent time.Duration) (longest time.Duration) {
	for _, n := range m.Nodes {
		longest = max(longest, m.waiterResponseTimeOf(n, sent))
	}
	return longest
}

// waiterResponseTimeOf is like waiterResponseTime for one node. It returns 0 during an outage of that node.
func (m Measurements) waiterResponseTimeOf(n Node, sent time.Duration) (longest time.Duration) {
	probes := n.around(Span{sent, sent})
	if probes == nil {
		return never
	}
	for _, p := range probes {
		if !p.overlapsAny(n.Outages) {
			longest = max(longest, m.withoutFailover(p))
		}
	}
	return longest
}

// withoutFailover returns the response time of a probe, apart from the time for which it waited for a new leader.
func (m Measurements) withoutFailover(p Probe) time.Duration {
	for _, f := range m.Failovers {
		// Without an outage, the leader may only have been slow, which does not extend the retention.
		injected := slices.ContainsFunc(m.Nodes, func(n Node) bool {
			return slices.ContainsFunc(n.Outages, func(o Span) bool { return (o.From - f.From).Abs() < 2*Interval })
		})
		if injected && f.Length() < maxFailover && f.overlaps(p.Span) {
			return max(0, f.From-p.From) + max(0, p.To-f.To)
		}
	}
	return p.responseTime()
}

// MustBeIdle reports whether a renewal that the cluster applied in a span, but after its first [DrainTime], must have
// been sent in that span.
func (m Measurements) MustBeIdle(s Span) bool {
	drain := Span{s.From, s.From + DrainTime}
	for n := range m.Nodes {
		if m.slowest([]int{n}, drain)+m.stalled(drain)+Spare >= DrainTime {
			return false
		}
	}
	return !m.disrupted(s)
}
