package judge

import (
	"fmt"
	"slices"
	"sort"
	"strings"
	"time"
)

// Interval is the time between two probes of a node or a driver. A delay that begins between two probes is measured
// too short by up to this time, which [Spare] covers.
const Interval = 200 * time.Millisecond

// never is the response time of a node that does not work.
const never = time.Hour

// Span is a period. All times count from the same origin.
type Span struct{ From, To time.Duration }

// Length returns the duration of the span.
func (s Span) Length() time.Duration { return s.To - s.From }

func (s Span) String() string { return fmt.Sprintf("%.1f-%.1fs", s.From.Seconds(), s.To.Seconds()) }

func (s Span) contains(at time.Duration) bool { return s.From <= at && at <= s.To }

func (s Span) overlaps(o Span) bool { return s.From <= o.To && o.From <= s.To }

func (s Span) overlapsAny(others []Span) bool { return slices.ContainsFunc(others, s.overlaps) }

// Probe is one renewal that the suite sent over the same path as the clients.
type Probe struct {
	Span
	OK bool
}

func (p Probe) responseTime() time.Duration {
	if !p.OK || p.Length() >= MaxResponseTime {
		return never
	}
	return p.Length()
}

// Node holds the measurements of one node.
type Node struct {
	// Probes are in the order in which they were sent.
	Probes []Probe
	// Outages are the injected faults other than delays. The node does not count as working during one, even if a probe
	// succeeded, because the fault may have hit only the client's connection.
	Outages []Span
}

// around returns the probes that were sent in a span, and one more on each side. It returns nil if the probes do not
// cover the span.
func (n Node) around(s Span) []Probe {
	first := sort.Search(len(n.Probes), func(i int) bool { return n.Probes[i].From > s.From }) - 1
	last := sort.Search(len(n.Probes), func(i int) bool { return n.Probes[i].From > s.To })
	if first < 0 || last == len(n.Probes) {
		return nil
	}
	return n.Probes[first : last+1]
}

// slowest returns the longest response time of a request that was sent to any of the nodes in a span.
func (m Measurements) slowest(nodes []int, sent Span) (longest time.Duration) {
	for _, i := range nodes {
		n := m.Nodes[i]
		probes := n.around(sent)
		for _, p := range probes {
			longest = max(longest, p.responseTime())
		}
		if probes == nil || (Span{sent.From, sent.To + longest}).overlapsAny(n.Outages) {
			return never
		}
	}
	return longest
}

// Connection is a connection that a load balancer has forwarded to a node.
type Connection struct {
	At   time.Duration
	Node int
}

func (c Connection) String() string { return fmt.Sprintf("node %d at %.1fs", c.Node, c.At.Seconds()) }

// Measurements describe the conditions under which one client ran.
type Measurements struct {
	Nodes []Node
	// Failovers are the periods in which the cluster may have had no leader, whether a fault or the load caused that.
	Failovers []Span
	// Stalls are the periods in which the driver or the suite, and thus the proxies, did not run. They do not overlap.
	Stalls []Span
	// SlowReads counts those of the suite's direct Reads that were slow, although no delay applies to them.
	Reads, SlowReads int
	// Balanced are the client's connections through a load balancer. Unlike a client that has the addresses of all nodes,
	// it cannot keep them away from a node that has failed.
	Balanced []Connection
}

// balancedToOthers returns how many connections the load balancer forwarded in a span to other nodes than the given ones.
func (m Measurements) balancedToOthers(nodes []int, s Span) (count int) {
	for _, c := range m.Balanced {
		if s.contains(c.At) && !slices.Contains(nodes, c.Node) {
			count++
		}
	}
	return count
}

// WithStallsIn returns the measurements without the stalls that lie outside a span.
func (m Measurements) WithStallsIn(s Span) Measurements {
	m.Stalls = slices.DeleteFunc(slices.Clone(m.Stalls), func(stall Span) bool { return !stall.overlaps(s) })
	return m
}

// stalled returns the total length of the stalls that overlap a span.
func (m Measurements) stalled(s Span) (total time.Duration) {
	for _, stall := range m.Stalls {
		if stall.overlaps(s) {
			total += stall.Length()
		}
	}
	return total
}

// disrupted reports whether a request or a connection may have failed in a span.
func (m Measurements) disrupted(s Span) bool {
	return s.overlapsAny(m.Failovers) || slices.ContainsFunc(m.Nodes, func(n Node) bool { return s.overlapsAny(n.Outages) })
}

// String summarizes the measurements for a failure report.
func (m Measurements) String() string {
	var b strings.Builder
	for i, n := range m.Nodes {
		fmt.Fprintf(&b, "node %d: outages %v, slowest response by second:", i, n.Outages)
		for probes := n.Probes; len(probes) > 0; {
			second := probes[0].From.Truncate(time.Second)
			longest := time.Duration(0)
			for ; len(probes) > 0 && probes[0].From < second+time.Second; probes = probes[1:] {
				longest = max(longest, probes[0].responseTime())
			}
			if longest == never {
				fmt.Fprintf(&b, " %.0f:none", second.Seconds())
			} else {
				fmt.Fprintf(&b, " %.0f:%.1f", second.Seconds(), longest.Seconds())
			}
		}
		b.WriteByte('\n')
	}
	fmt.Fprintf(&b, "possible failovers: %v\nstalls of the driver: %v\n", m.Failovers, m.Stalls)
	return b.String()
}
