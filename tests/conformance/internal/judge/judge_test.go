package judge

import (
	"math/rand/v2"
	"testing"
	"time"
)

func seconds(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }
func span(from, to float64) Span      { return Span{seconds(from), seconds(to)} }

// condition changes the measurements of a healthy cluster.
type condition func(*Measurements)

// measure returns 60 s of measurements of three nodes.
func measure(conditions ...condition) Measurements {
	m := Measurements{Nodes: make([]Node, 3)}
	for i := range m.Nodes {
		for at := time.Duration(0); at < time.Minute; at += Interval {
			m.Nodes[i].Probes = append(m.Nodes[i].Probes, Probe{Span{at, at + time.Millisecond}, true})
		}
	}
	for _, apply := range conditions {
		apply(&m)
	}
	return m
}

// slow delays the responses of some nodes, at most until the span ends.
func slow(s Span, by float64, nodes ...int) condition {
	return func(m *Measurements) {
		for _, n := range nodes {
			for i, p := range m.Nodes[n].Probes {
				if p.From >= s.From {
					m.Nodes[n].Probes[i].To = max(p.To, min(p.From+seconds(by), s.To))
				}
			}
		}
	}
}

func allSlow(s Span, by float64) condition { return slow(s, by, 0, 1, 2) }

// outage leaves the probes intact, as a fault that hits only the client's connections does.
func outage(s Span, nodes ...int) condition {
	return func(m *Measurements) {
		for _, n := range nodes {
			m.Nodes[n].Outages = append(m.Nodes[n].Outages, s)
		}
	}
}

func failover(s Span) condition {
	return func(m *Measurements) {
		allSlow(s, s.Length().Seconds())(m)
		m.Failovers = append(m.Failovers, s)
	}
}

func stall(s Span) condition { return func(m *Measurements) { m.Stalls = append(m.Stalls, s) } }

// balanced adds connections that a load balancer forwarded to some nodes at one time.
func balanced(at float64, nodes ...int) condition {
	return func(m *Measurements) {
		for _, n := range nodes {
			m.Balanced = append(m.Balanced, Connection{seconds(at), n})
		}
	}
}

func probesEnd(m *Measurements) {
	for i := range m.Nodes {
		m.Nodes[i].Probes = m.Nodes[i].Probes[:20*time.Second/Interval]
	}
}

func probesFail(m *Measurements) {
	for _, n := range m.Nodes {
		for i := range n.Probes {
			n.Probes[i].OK = false
		}
	}
}

var (
	lease  = Lease{TTL: 15 * time.Second, WindDown: 2 * time.Second, DriftMargin: time.Second} // B = 7 s, S = 1 s
	judged = span(1, 40)
	always = span(0, 60)
	late   = span(20, 60)
)

func TestContractCoversLockAndPosition(t *testing.T) {
	for _, tc := range []struct {
		name           string
		m              Measurements
		lock, position bool
	}{
		{"healthy", measure(), true, true},
		{"slow within the retention", measure(allSlow(always, 3.9)), true, true},
		{"slow beyond the retention", measure(allSlow(always, 4.1)), true, false},
		{"slow with a second to spare", measure(allSlow(always, 5.9)), true, false},
		{"slow with less to spare", measure(allSlow(always, 6.1)), false, false},
		{"one very slow node", measure(slow(always, 9, 0)), true, false},
		{"one failed node", measure(outage(late, 0)), true, true},
		{"two failed nodes", measure(outage(late, 0, 1)), true, false},
		{"two failed nodes in sequence", measure(outage(span(5, 12), 0), outage(late, 1)), true, true},
		{"no reachable node", measure(outage(late, 0, 1, 2)), false, false},
		{"a waiter has time to connect", measure(outage(late, 0), allSlow(always, 0.3)), true, true},
		{"a waiter has no time to connect", measure(outage(late, 0), allSlow(always, 0.4)), true, false},
		{"a holder has time to connect", measure(outage(late, 0), allSlow(always, 1.9)), true, false},
		{"a holder has no time to connect", measure(outage(late, 0), allSlow(always, 2.1)), false, false},
		{"connections were lost earlier", measure(outage(span(16, 16), 0, 1, 2), allSlow(late, 3.5)), false, false},
		{"a node fails while it is slow", measure(slow(always, 3, 0), outage(late, 0)), true, false},
		{"slow, then a failover", measure(allSlow(span(5, 19), 3.5), outage(late, 0), failover(span(20, 21))), true, true},
		{"a long failover", measure(outage(late, 0), failover(span(20, 24.5))), false, false},
		{"a stall of the leader", measure(failover(span(20, 22))), true, false},
		{"a short stall of the driver", measure(stall(span(20, 23))), true, true},
		{"stalls add up", measure(stall(span(20, 23)), stall(span(23.2, 26.4))), false, false},
		{"a stall adds to a delay", measure(allSlow(always, 3.5), stall(span(20, 23))), false, false},
		{"balanced to healthy nodes", measure(balanced(20, 0, 1, 2, 0, 1, 2, 0, 1, 2)), true, true},
		{"balanced to a node long before it fails", measure(balanced(2, 0, 0, 0, 0, 0), outage(late, 0)), true, true},
		{"balanced to a node just before it fails", measure(balanced(19.5, 0), outage(late, 0)), true, false},
		{"balanced away from a failed node", measure(outage(late, 0), balanced(23, 1, 2)), true, true},
		{"balanced to the failed node again", measure(outage(late, 0), balanced(23, 0, 1)), true, false},
		{"balanced to the failed node three times", measure(outage(late, 0), balanced(23, 0, 0, 0)), true, false},
		{"balanced to the failed node four times", measure(outage(late, 0), balanced(23, 0, 0, 0, 0)), false, false},
		{"balanced to a node that has recovered", measure(outage(span(5, 12), 0), balanced(13, 0)), true, true},
		{"balanced to a failed node afterwards", measure(outage(late, 0), balanced(50, 0, 0, 0, 0)), true, true},
		{"balanced away from a slow node", measure(slow(always, 3, 0), balanced(23, 1)), true, true},
		{"balanced to a slow node", measure(slow(always, 1.1, 0), balanced(23, 0)), true, false},
		{"balanced during a failover", measure(outage(late, 0), failover(span(20, 21.5)), balanced(20.1, 1)), true, true},
		{"balanced to a very slow node", measure(slow(always, 9, 0), balanced(23, 0, 0, 0, 0, 0)), false, false},
		{"missing probes", measure(probesEnd), false, false},
		{"failed probes", measure(probesFail), false, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			if got := tc.m.MustKeepLock(lease, judged); got != tc.lock {
				t.Errorf("MustKeepLock = %v with a renewal of %v", got, tc.m.SlowestRenewal(lease, judged))
			}
			if got := tc.m.MustKeepPosition(judged); got != tc.position {
				t.Errorf("MustKeepPosition = %v", got)
			}
		})
	}
}

func TestGrantMayExpireOnlyIfAllNodesAreSlow(t *testing.T) {
	granted := seconds(20)
	for _, tc := range []struct {
		name string
		m    Measurements
		ttl  float64
		want bool
	}{
		{"healthy", measure(), 8, true},
		{"all nodes respond within a second", measure(allSlow(always, 0.9)), 8, true},
		{"two slow nodes", measure(slow(always, 3, 0, 1)), 8, true},
		{"slow only before the grant", measure(allSlow(span(5, 19), 3)), 8, true},
		{"slow only after the grant", measure(allSlow(span(21, 40), 3)), 8, true},
		{"a failover", measure(outage(late, 0), failover(span(20, 23))), 8, true},
		{"slow for a moment", measure(allSlow(span(19.9, 21.3), 1.2)), 8, true},
		{"all nodes need a second", measure(allSlow(always, 1)), 8, false},
		{"all slow, with a short TTL", measure(allSlow(always, 2)), 11.9, false},
		{"all slow, with a long TTL", measure(allSlow(always, 2)), 12.1, true},
		{"all slow, and then slower", measure(allSlow(always, 2), allSlow(span(22, 60), 3)), 12.1, false},
		{"all slow, and a stall", measure(allSlow(always, 2), stall(span(22, 23))), 12.1, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			if got := tc.m.MustReceiveGrant(Lease{TTL: seconds(tc.ttl)}, granted); got != tc.want {
				t.Errorf("MustReceiveGrant = %v, want %v", got, tc.want)
			}
		})
	}
}

func TestResponsesOfTenSecondsAreOutsideTheContract(t *testing.T) {
	for delay, want := range map[float64]bool{9.9: true, 10: false} {
		if got := measure(allSlow(always, delay)).MustKeepLock(Lease{TTL: 45 * time.Second}, span(1, 2)); got != want {
			t.Errorf("MustKeepLock = %v with responses of %v s", got, delay)
		}
	}
}

func TestMustBeIdleAllowsForRenewalsInTransit(t *testing.T) {
	watched := span(20, 28)
	if !measure(outage(span(5, 19), 0)).MustBeIdle(watched) {
		t.Error("a cluster that has recovered is not judged")
	}
	for i, c := range []condition{slow(always, 1.1, 2), stall(span(20, 21.1)), failover(span(25, 26)), probesEnd} {
		if measure(c).MustBeIdle(watched) {
			t.Errorf("condition %d is judged", i)
		}
	}
}

// randomFaults returns measurements with delays and outages that begin between 10 and 20 s.
func randomFaults(r *rand.Rand) Measurements {
	m := measure()
	for range 1 + r.IntN(6) {
		from := 10 + 10*r.Float64()
		nodes := r.Perm(3)[r.IntN(3):]
		s := span(from, from+10*r.Float64())
		[]condition{slow(s, 6*r.Float64(), nodes...), outage(s, nodes...)}[r.IntN(2)](&m)
	}
	return m
}

// simulateRenewal returns the time that a correct client needs, at most the budget, and the connections of its tries.
// The client tries one more node after each switch time.
func simulateRenewal(m Measurements, start time.Duration, nodeOfTry func(int) int) (needed time.Duration, tries []Connection) {
	needed = lease.Budget()
	for try := 0; time.Duration(try)*lease.switchTime() < needed; try++ {
		c := Connection{start + time.Duration(try)*lease.switchTime(), nodeOfTry(try)}
		tries = append(tries, c)
		n := m.Nodes[c.Node]
		if p := n.Probes[c.At/Interval]; !p.overlapsAny(n.Outages) {
			needed = min(needed, p.To-start)
		}
	}
	return needed, tries
}

func TestSlowestRenewalBoundsACorrectClient(t *testing.T) {
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 0))
		m := randomFaults(r)
		for start := 10 * time.Second; start < 25*time.Second; start += 3 * Interval {
			order := r.Perm(3)
			needed, _ := simulateRenewal(m, start, func(try int) int { return order[try%3] })
			if allowed := m.SlowestRenewal(lease, Span{start, start}); allowed < needed {
				t.Fatalf("seed %d: a renewal at %v needs %v, but is allowed %v\n%s", seed, start, needed, allowed, m)
			}
		}
	}
}

func TestSlowestRenewalBoundsACorrectClientBehindAnyBalancer(t *testing.T) {
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 0))
		m := randomFaults(r)
		for start := 10 * time.Second; start < 25*time.Second; start += 3 * Interval {
			needed, tries := simulateRenewal(m, start, func(int) int { return r.IntN(3) })
			m.Balanced = tries[1:] // the first try uses an old connection
			if allowed := m.SlowestRenewal(lease, Span{start, start}); allowed < needed {
				t.Fatalf("seed %d: a renewal with the tries %v needs %v, but is allowed %v\n%s", seed, tries, needed, allowed, m)
			}
		}
	}
}

func TestDistantStallDoesNotExcuseLostPosition(t *testing.T) {
	m := measure(stall(span(10, 15)))
	waited := span(5, 50)
	if m.WithStallsIn(span(12, 20)).MustKeepPosition(waited) {
		t.Error("a stall just before the loss does not excuse it")
	}
	if !m.WithStallsIn(span(30, 40)).MustKeepPosition(waited) {
		t.Error("a stall long before the loss excuses it")
	}
}
