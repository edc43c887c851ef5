// Package schedule draws the faults and the acquisitions of the scenario Generated from a seed.
package schedule

import (
	"fmt"
	"strings"
	"time"
)

// The nodes, by their role at the start. The suite observes the cluster at the Observer, so faults affect only that
// node's connections to the clients.
const (
	Leader = iota
	Follower
	Observer
	Nodes // the size of the cluster
)

// Kind is the type of a fault.
type Kind string

// The faults between the clients and a node.
const (
	Delay Kind = "delay" // data arrives late
	Stall Kind = "stall" // data arrives when the fault ends; in both directions, this is a partition
	Drop  Kind = "drop"  // data never arrives, and the connections close when the fault ends
	Hang  Kind = "hang"  // like Drop, but new connections work
)

// The faults of a node. On one node, they never overlap.
const (
	Freeze Kind = "freeze"  // SIGSTOP, and then SIGCONT
	Kill   Kind = "kill"    // SIGKILL, and then a restart
	CutOff Kind = "cut off" // a partition between the node and its peers
)

func (k Kind) ofNode() bool { return k == Freeze || k == Kill || k == CutOff }

// Direction selects the traffic of a network fault.
type Direction string

// The directions.
const (
	Requests  Direction = "requests"
	Responses Direction = "responses"
	Both      Direction = "both directions"
)

// Fault is one fault at one node.
type Fault struct {
	Kind      Kind
	Node      int
	From, To  time.Duration
	Direction Direction     // of a network fault
	Latency   time.Duration // of a Delay, in each direction
}

func (f Fault) String() string {
	text := fmt.Sprintf("%.1f-%.1fs node %d: %s %s", f.From.Seconds(), f.To.Seconds(), f.Node, f.Kind, f.Direction)
	if f.Kind == Delay {
		text += fmt.Sprint(" by ", f.Latency)
	}
	return strings.TrimSpace(text)
}

// Role is the part that an acquisition plays during the faults.
type Role string

// The roles.
const (
	Holder  Role = "holder"  // acquires before the first fault
	Waiter  Role = "waiter"  // joins the queue before the first fault
	Visitor Role = "visitor" // starts to wait during the faults, and may give up
)

// Acquisition is one acquire of a lock of its own, and its block.
type Acquisition struct {
	Role         Role
	Node         int           // the client's first endpoint
	SharesClient bool          // uses the client of the previous acquisition instead
	Balanced     bool          // the client's only endpoint is a load balancer, which selects Node at first
	Budget       time.Duration // of one renewal; each driver gets the TTL that results in it
	WindDown     time.Duration // zero is the client's default
	Wait         time.Duration // zero waits without limit

	Start   time.Duration // when the acquire starts
	Unblock time.Duration // when the previous holder releases the lock, unless the role is Holder
	Leave   time.Duration // when the block ends
}

// Lease names the lease during which a holder is stranded.
type Lease string

// The leases.
const (
	First   Lease = "first"
	Renewed Lease = "renewed"
	Waited  Lease = "waited" // the first lease after a wait of more than a third of the TTL

	// Overlapped is a renewed lease whose response arrives after the next renewal has started.
	Overlapped Lease = "overlapped"
)

// Stranding is a holder that gets its lease in a late response, and whose further renewals never arrive. If it counts
// the lease from that response, or from a later renewal, it overlaps with the next holder.
type Stranding struct {
	Lease        Lease
	Warm         bool // the client has been used before, which enables its fast path
	TTL, Latency time.Duration
}

// Call is one acquire of a [Burst], for a lock of its own.
type Call struct {
	Busy    bool // another client holds the lock
	GivesUp bool // before the response arrives
}

func (c Call) String() string {
	text := "free"
	if c.Busy {
		text = "busy"
	}
	if c.GivesUp {
		text += "(gives up)"
	}
	return text
}

// Burst is a number of concurrent acquires by one client, some of which give up while the responses are delayed. If the
// client then assigns a result to the wrong call, it enters the block of a busy lock.
type Burst struct {
	Node    int // the client's first endpoint
	Latency time.Duration
	Calls   []Call
}

// Schedule is the input of one run. The strandings and the burst come first, and all times count from their end.
type Schedule struct {
	Theme        string
	Strandings   []Stranding
	Burst        Burst
	Faults       []Fault
	Acquisitions []Acquisition
}

// End returns when the last fault ends.
func (s Schedule) End() (end time.Duration) {
	for _, f := range s.Faults {
		end = max(end, f.To)
	}
	return end
}

func (s Schedule) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "theme: %s (node %d is the first leader)\n", s.Theme, Leader)
	for i, stranding := range s.Strandings {
		fmt.Fprintf(&b, "stranded-%d: %+v\n", i, stranding)
	}
	fmt.Fprintf(&b, "burst: %+v\n", s.Burst)
	for i, a := range s.Acquisitions {
		fmt.Fprintf(&b, "%s-%d: %+v\n", a.Role, i, a)
	}
	for _, f := range s.Faults {
		fmt.Fprintln(&b, f)
	}
	return b.String()
}
