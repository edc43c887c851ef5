package schedule

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"time"
)

// Calm is the time before the first fault, in which holders and waiters start.
const Calm = 3 * time.Second

// DefaultSeeds is the number of consecutive seeds that cover every theme and every kind of fault.
const DefaultSeeds = 5

// MinWindDown is the shortest wind-down, because a process needs time to stop on a busy machine.
const MinWindDown = 1500 * time.Millisecond

const (
	holders  = 3
	visitors = 2
	// burstRounds is how often a burst repeats its three kinds of calls.
	burstRounds = 8
)

// themes steer the faults toward the bounds of the contract, which independent faults would rarely come close to.
// Consecutive seeds use them in turn. Each has a range, in seconds, for the budget of a renewal.
var themes = []struct {
	name                 string
	faults               func(*generator)
	minBudget, maxBudget float64
}{
	{"any faults", (*generator).anyFaults, 4, 14},
	{"slow responses, then a frozen leader", (*generator).slowThenFrozenLeader, 5.3, 6.2},
	{"a very slow cluster", (*generator).slowCluster, 10.5, 13},
	{"a follower slows down, then fails", (*generator).slowThenFailedFollower, 5, 10},
	{"one node at a time", (*generator).oneNodeAtATime, 6, 12},
}

// Draw returns the schedule of a seed.
func Draw(seed uint64) Schedule {
	theme := themes[seed%uint64(len(themes))]
	g := &generator{
		Schedule:  Schedule{Theme: theme.name},
		rand:      rand.New(rand.NewPCG(seed, 0)),
		minBudget: theme.minBudget,
		maxBudget: theme.maxBudget,
	}
	theme.faults(g)
	slices.SortStableFunc(g.Faults, func(a, b Fault) int { return cmp.Compare(a.From, b.From) })
	g.acquisitions()
	g.strandings()
	g.burst()
	g.balancedAcquisitions()
	return g.Schedule
}

type generator struct {
	Schedule
	rand                 *rand.Rand
	minBudget, maxBudget float64 // of the theme
}

func (g *generator) between(low, high time.Duration) time.Duration {
	return (low + time.Duration(g.rand.Float64()*float64(high-low))).Round(10 * time.Millisecond)
}

func (g *generator) seconds(low, high float64) time.Duration {
	return g.between(time.Duration(low*float64(time.Second)), time.Duration(high*float64(time.Second)))
}

func oneOf[T any](g *generator, values ...T) T { return values[g.rand.IntN(len(values))] }

// add adds a fault. It substitutes a network fault if the node cannot have this one.
func (g *generator) add(kind Kind, node int, from, length time.Duration) {
	f := Fault{Kind: kind, Node: node, From: from, To: from + length}
	conflicts := func(o Fault) bool { return o.Kind.ofNode() && o.Node == node && o.From <= f.To && f.From <= o.To }
	if kind.ofNode() && (node == Observer || slices.ContainsFunc(g.Faults, conflicts)) {
		f.Kind = oneOf(g, Stall, Drop, Hang)
	}
	if !f.Kind.ofNode() {
		f.Direction = oneOf(g, Requests, Responses, Both)
	}
	g.Faults = append(g.Faults, f)
}

// delay adds a delay that lengthens each round trip to the nodes by the given time.
func (g *generator) delay(roundTrip time.Duration, dir Direction, from, to time.Duration, nodes ...int) {
	if dir == Both {
		roundTrip /= 2
	}
	for _, node := range nodes {
		g.Faults = append(g.Faults, Fault{Kind: Delay, Node: node, From: from, To: to, Direction: dir, Latency: roundTrip})
	}
}

// slowDown raises a delay in steps, which are percentages of its peak, so that a client with adaptive timeouts stays at
// its node. Twice the peak exceeds both a small budget and the time for which the cluster keeps a queue position.
func (g *generator) slowDown(steps []int, nodes ...int) {
	const step = 3500 * time.Millisecond
	peak := g.seconds(3.3, 3.5)
	dir := oneOf(g, Requests, Responses, Both)
	end := Calm + time.Duration(len(steps))*step + peak + time.Second
	for i, percent := range steps {
		g.delay(peak*time.Duration(percent)/100, dir, Calm+time.Duration(i)*step, end, nodes...)
	}
}

func (g *generator) slowThenFrozenLeader() {
	g.slowDown([]int{36, 60, 100}, Leader, Follower, Observer)
	g.add(Freeze, Leader, g.End()+g.seconds(0.7, 1), g.seconds(11, 13))
}

func (g *generator) slowThenFailedFollower() {
	g.slowDown([]int{53, 100}, Follower) // ends well before a waiter replaces its request anyway
	g.add(oneOf(g, Freeze, Freeze, Freeze, CutOff), Follower, g.End()+g.seconds(0.7, 1), g.seconds(11, 13))
}

func (g *generator) slowCluster() {
	dir := oneOf(g, Requests, Responses, Responses, Both)
	g.delay(g.seconds(7, 8.5), dir, Calm, Calm+g.seconds(26, 28), Leader, Follower, Observer)
}

func (g *generator) anyOutage() Kind { return oneOf(g, Stall, Drop, Hang, Freeze, Kill, Kill, CutOff) }

// oneNodeAtATime fails two nodes in sequence, each with overlapping faults, on a network with a little latency.
func (g *generator) oneNodeAtATime() {
	from := Calm
	for _, node := range g.rand.Perm(Nodes)[:2] {
		g.add(g.anyOutage(), node, from, g.seconds(7, 10))
		g.add(g.anyOutage(), node, from+g.seconds(0, 6), g.seconds(0.1, 4))
		from = g.End() + g.seconds(6.5, 7.5)
	}
	g.delay(g.seconds(0.02, 0.08), Both, Calm, g.End(), Leader, Follower, Observer)
}

// anyFaults draws independent faults, which often exceed the contract.
func (g *generator) anyFaults() {
	for i, node := range g.rand.Perm(Observer) {
		g.add([]Kind{Kill, CutOff}[i], node, Calm+g.seconds(0, 18), g.seconds(0.1, 9))
	}
	for _, kind := range []Kind{Stall, Drop, Hang, g.anyOutage()} {
		g.add(kind, g.rand.IntN(Nodes), Calm+g.seconds(0, 18), g.seconds(0.1, 6))
	}
	for range 1 + g.rand.IntN(3) {
		from := Calm + g.seconds(0, 18)
		nodes := g.rand.Perm(Nodes)[g.rand.IntN(Nodes):]
		g.delay(g.seconds(0.1, 3), oneOf(g, Requests, Responses, Both), from, from+g.seconds(2, 9), nodes...)
	}
	if oneOf(g, false, true) { // the clients reach no node
		kind := oneOf(g, Stall, Drop)
		from := Calm + g.seconds(0, 14)
		length := g.seconds(1, 13)
		for node := range Nodes {
			g.add(kind, node, from, length)
		}
	}
}

func (g *generator) addAcquisition(a Acquisition) {
	a.Budget = g.seconds(g.minBudget, g.maxBudget)
	a.WindDown = oneOf(g, 0, g.between(MinWindDown, 4*time.Second), g.seconds(4, 6.5))
	g.Acquisitions = append(g.Acquisitions, a)
}

func (g *generator) addHolder(a Acquisition) {
	a.Role = Holder
	a.Start = g.between(0, Calm*2/3)
	a.Leave = g.End() - g.seconds(0, 1)
	g.addAcquisition(a)
}

func (g *generator) addWaiter(a Acquisition) {
	a.Role = Waiter
	a.Start = g.between(0, Calm/3)
	a.Leave = g.between(a.Unblock, g.End())
	g.addAcquisition(a)
}

func (g *generator) acquisitions() {
	end := g.End()
	for i := range holders { // the first has a client of its own at the leader
		g.addHolder(Acquisition{Node: g.rand.IntN(i + 1), SharesClient: i > 1 && oneOf(g, false, true)})
	}
	for range visitors {
		start := g.between(Calm, end*2/3)
		unblock := min(end, start+g.seconds(-2, 8))
		g.addAcquisition(Acquisition{
			Role: Visitor, Node: g.rand.IntN(Nodes), SharesClient: oneOf(g, false, true), Wait: oneOf(g, 0, g.seconds(0.5, 4), g.seconds(4, 10)),
			Start: start, Unblock: unblock, Leave: g.between(unblock, end),
		})
	}
	g.addWaiter(Acquisition{Node: g.rand.IntN(Nodes), Unblock: g.between(Calm, end)})
	if outages := g.outages(); len(outages) > 0 {
		g.addWaitersAt(oneOf(g, outages...), oneOf(g, outages...), false)
	}
}

func (g *generator) outages() []Fault {
	return slices.DeleteFunc(slices.Clone(g.Faults), func(f Fault) bool { return f.Kind == Delay })
}

// addWaitersAt adds two waiters that start at the nodes of two outages. One gets its turn just after the first outage
// has begun, and one when the other ends.
func (g *generator) addWaitersAt(first, other Fault, balanced bool) {
	g.addWaiter(Acquisition{Node: first.Node, Balanced: balanced, Unblock: min(g.End(), first.From+g.seconds(0.8, 1))})
	g.addWaiter(Acquisition{Node: other.Node, Balanced: balanced, Unblock: other.To})
}

// balancedAcquisitions adds the clients behind a load balancer. They start at nodes that fail, if there are any.
func (g *generator) balancedAcquisitions() {
	outages := g.outages()
	if len(outages) == 0 {
		g.addHolder(Acquisition{Node: g.rand.IntN(Nodes), Balanced: true})
		return
	}
	g.addHolder(Acquisition{Node: oneOf(g, outages...).Node, Balanced: true})
	// A waiter leaves its node at the first outage, so only that one is certain to affect it.
	g.addWaitersAt(outages[0], oneOf(g, outages...), true)
}

func (g *generator) strandings() {
	// The latency exceeds every drift margin. It stays below a third of the TTL, from which a client confirms a grant.
	for _, lease := range []Lease{First, Renewed, Waited} {
		ttl := g.seconds(4, 5)
		g.Strandings = append(g.Strandings, Stranding{lease, oneOf(g, false, true), ttl, g.between(ttl/5, ttl/4)})
	}
	// A fast path accepts only a response that is slightly late.
	g.Strandings = append(g.Strandings, Stranding{First, true, g.seconds(4, 4.5), g.seconds(0.14, 0.21)})

	// This TTL leaves time for the shortest latency and the shortest wind-down.
	ttl := g.seconds(7.5, 8)
	g.Strandings = append(g.Strandings, Stranding{Overlapped, oneOf(g, false, true), ttl, g.between(ttl*4/10, ttl*6/10)})
}

// burst draws rounds of a call that gives up, one for a free lock and one for a busy lock. Even a short run of calls,
// such as one batch or the burst of a driver that can afford only one round, then has all three kinds.
func (g *generator) burst() {
	// The latency exceeds the shortest time limit of a call, and is below the time after which a client tries another node.
	g.Burst = Burst{Node: g.rand.IntN(Nodes), Latency: g.seconds(1.4, 1.7)}
	for range burstRounds {
		busyFirst := oneOf(g, false, true)
		g.Burst.Calls = append(g.Burst.Calls,
			Call{Busy: oneOf(g, false, true), GivesUp: true},
			Call{Busy: busyFirst},
			Call{Busy: !busyFirst},
		)
	}
}
