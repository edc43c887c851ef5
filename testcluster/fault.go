package testcluster

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"
)

// Fault is a kind of failure that can be injected into a cluster. Tests and schedules refer to it
// by name, and you can add your own to those that [Faults] returns.
type Fault struct {
	Name  string // one word, used in schedules
	About string // a one-line description
	// On is the kind of target that the fault affects.
	On Target
	// Disables specifies which nodes may stop serving during the fault. As long as a majority remains,
	// the cluster must keep granting locks.
	Disables Disabled
	// MinFor and MaxFor are the minimum and maximum duration of the fault in a schedule.
	MinFor, MaxFor time.Duration
	// Applies reports whether the fault can be injected now. If it is nil, the fault always applies.
	Applies func(c *Cluster, on string) bool
	// Inject injects the fault into the machine named on. It should use chance for random decisions.
	Inject func(c *Cluster, on string, chance *rand.Rand) Injury
}

// Injury is an injected fault.
type Injury struct {
	// Undo ends the fault. It may be nil if there is nothing to undo.
	Undo func() error
	// Proof describes the fault's effect so far, such as "blocked 12 messages", or returns "" if it had
	// none. If Proof is nil, the fault counts as having no effect.
	Proof func() string
}

// Target is what a fault affects.
type Target int

// The targets of faults.
const (
	OnNode    Target = iota // one machine that runs a node
	OnClient                // one machine that runs a client
	OnCluster               // all nodes
)

// Disabled specifies which nodes may stop serving during a fault.
type Disabled int

// Values of Fault.Disables.
const (
	DisablesTarget   Disabled = iota // the affected node; all nodes if the target is OnCluster, none if it is OnClient
	DisablesNobody                   // all nodes must keep serving
	DisablesEveryone                 // the whole cluster may stop serving
)

// disables returns the node that may stop serving during the fault, allNodes, or "" for none.
func (f Fault) disables(on string) string {
	switch {
	case f.Disables == DisablesEveryone, f.Disables == DisablesTarget && f.On == OnCluster:
		return allNodes
	case f.Disables == DisablesTarget && f.On == OnNode:
		return on
	}
	return ""
}

func (f Fault) validate() error {
	switch {
	case len(strings.Fields(f.Name)) != 1 || strings.TrimSpace(f.Name) != f.Name:
		return fmt.Errorf("fault %q: Name must be one word", f.Name)
	case f.Inject == nil:
		return fmt.Errorf("fault %s: Inject is nil", f.Name)
	case f.MinFor < 0 || f.MaxFor < f.MinFor:
		return fmt.Errorf("fault %s: MinFor is %v and MaxFor is %v: want 0 <= MinFor <= MaxFor", f.Name, f.MinFor, f.MaxFor)
	}
	return nil
}

// Inject injects a fault into a machine, or into the whole cluster if on is empty. The caller must
// undo it. The test fails if the fault cannot be applied to that target now.
func (c *Cluster) Inject(f Fault, on string) Injury {
	c.tb.Helper()
	if err := c.checkTarget(f, on); err != nil {
		c.tb.Fatal(err)
	}
	if f.Applies != nil && !f.Applies(c, on) {
		c.tb.Fatalf("fault %s cannot be applied to %q now", f.Name, on)
	}
	return f.Inject(c, on, rand.New(rand.NewPCG(c.opts.Seed, 3)))
}

// Faults returns the faults of this package in a fixed order, except "clone", "revert" and "all-disks-stalled";
// see [FaultNamed].
func Faults() []Fault {
	// Changing the order changes the schedule that each seed produces.
	return slices.Concat(networkFaults(), firewallFaults(), linkFaults(), messageFaults(), powerFaults(), processFaults(),
		senderFaults(), clockFaults(), diskFaults(), leaderDiskFaults(), memberFaults(), clientFaults(),
		snapshotFaults(), handoverFaults(), fullFaults(), failoverFaults(), twoLeaderFaults())
}

// checkTarget returns an error if the named machine is not a valid target for the fault.
func (c *Cluster) checkTarget(f Fault, on string) error {
	switch {
	case f.On == OnNode && !c.isNode(on):
		return fmt.Errorf("fault %s targets a node: unknown node %q; the nodes are %v", f.Name, on, c.IDs())
	case f.On == OnClient && c.clientNamed(on) == nil:
		return fmt.Errorf("fault %s targets a client: unknown client %q", f.Name, on)
	}
	return nil
}

// FaultNamed returns the fault with this name.
func FaultNamed(name string) (Fault, error) {
	for _, f := range slices.Concat(Faults(), operatorFaults(), sharedStorageFaults()) {
		if f.Name == name {
			return f, nil
		}
	}
	return Fault{}, fmt.Errorf("unknown fault %q", name)
}

// leavesMajority reports whether a node is serving, and a majority of healthy voters would remain without it.
func leavesMajority(c *Cluster, on string) bool {
	left := 0
	for _, m := range c.machines {
		switch {
		case m.id == on && !m.isServing():
			return false
		case m.id != on && m.isVoter():
			left++
		}
	}
	return left >= len(c.machines)/2+1
}

// allHealthy reports whether every node is a healthy voter.
func allHealthy(c *Cluster, _ string) bool {
	return !slices.ContainsFunc(c.machines, func(m *machine) bool { return !m.isVoter() })
}

// replicated reports whether the cluster has at least three nodes, and all are healthy voters.
func replicated(c *Cluster, on string) bool { return len(c.machines) >= 3 && allHealthy(c, on) }

// countProof returns a Proof that reports a count, or "" while the count is 0.
func countProof(what string, count func() int64) func() string {
	return func() string {
		if n := count(); n > 0 {
			return fmt.Sprintf("%s %d", what, n)
		}
		return ""
	}
}

// fixedProof returns a Proof for a fault that takes effect immediately.
func fixedProof(what string) func() string { return func() string { return what } }

// undoWith returns an Undo that calls the given function and never fails.
func undoWith(lift func()) func() error {
	return func() error {
		lift()
		return nil
	}
}

func undone() error { return nil }

// background runs each task in a goroutine. stop cancels the tasks and waits for them.
func background(tasks ...func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	for _, task := range tasks {
		wg.Go(func() { task(ctx) })
	}
	return func() {
		cancel()
		wg.Wait()
	}
}

// pick returns a random element of names, which must not be empty.
func pick(chance *rand.Rand, names []string) string { return names[chance.IntN(len(names))] }
