package testcluster

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"github.com/semanode/sema/internal/testkit/oracle"
)

// nemesis injects the faults of a schedule.
type nemesis struct {
	c      *Cluster
	faults map[string]Fault
	chance *rand.Rand // used only by run's goroutine
	log    func(text string)

	mu         sync.Mutex
	activeKeys map[string]bool // exclusionKeys of the active faults
	injections []*injection
	disabledBy map[string]int       // number of active faults that disable each node, or allNodes
	healed     map[string]time.Time // when the last fault that disabled each node ended
	active     map[string]int       // number of active faults that affect each machine; see affects
	ended      map[string]time.Time // when the last fault that affected a machine ended
	tallies    map[string]*Tally
	errs       []error
}

type injection struct {
	Fault
	on       string
	from, to time.Time // to is zero while the fault is active
}

// Tally counts the injections of one fault and their results.
type Tally struct {
	Injected int
	Proven   int // injections that had an effect
	Passed   int // steps skipped because the fault did not apply at the time
}

func newNemesis(c *Cluster, faults []Fault, seed uint64, log func(string)) *nemesis {
	n := &nemesis{c: c, faults: map[string]Fault{}, chance: rand.New(rand.NewPCG(seed, 5)), log: log,
		activeKeys: map[string]bool{}, disabledBy: map[string]int{}, healed: map[string]time.Time{}, tallies: map[string]*Tally{},
		active: map[string]int{}, ended: map[string]time.Time{}}
	for _, f := range faults {
		n.faults[f.Name] = f
		n.tallies[f.Name] = new(Tally)
	}
	return n
}

func checkFaults(faults []Fault, s Schedule) (invalid error) {
	byName := map[string]Fault{}
	for _, f := range faults {
		invalid = errors.Join(invalid, f.validate())
		if _, again := byName[f.Name]; again {
			invalid = errors.Join(invalid, fmt.Errorf("duplicate fault name %q", f.Name))
		}
		byName[f.Name] = f
	}
	if invalid != nil {
		return invalid
	}
	for _, step := range s {
		f, ok := byName[step.Fault]
		if !ok {
			return fmt.Errorf("schedule: %q: unknown fault %q", step, step.Fault)
		}
		if roles := f.On.roles(); !validTarget(step.On, roles) {
			return fmt.Errorf("schedule: %q: fault %s cannot target %q: use one of %s", step, f.Name, step.On, strings.Join(roles, ", "))
		}
	}
	return nil
}

// run executes the schedule, and returns once every fault is undone. If stop is closed, it undoes the
// active faults and skips the remaining steps.
func (n *nemesis) run(s Schedule, stop <-chan struct{}) {
	began := time.Now()
	var wg sync.WaitGroup
	defer func() {
		wg.Wait()
		if err := n.c.ensureRunning(n.c.machines...); err != nil { // a node may have been shutting down when its fault was undone
			n.addError(err)
		}
	}()
	for _, step := range s {
		select {
		case <-time.After(step.At - time.Since(began)):
		case <-stop:
			return
		}
		if undo := n.inject(step); undo != nil {
			wg.Go(func() {
				select {
				case <-time.After(step.For):
				case <-stop:
				}
				undo()
			})
		}
	}
}

// inject injects the fault of a step and returns a function that undoes it, or nil if the fault does
// not apply now.
func (n *nemesis) inject(step Step) (end func()) {
	f := n.faults[step.Fault]
	on, ok := n.target(step.On)
	if ok {
		if err := n.c.checkTarget(f, on); err != nil {
			ok = false
			n.addError(fmt.Errorf("schedule: %q: %w", step, err))
		}
	}
	ok = ok && (f.Applies == nil || f.Applies(n.c, on))
	b := n.claim(f, on, ok)
	if b == nil {
		return nil
	}
	n.log(fmt.Sprintf("fault: injecting %s on %s", f.Name, on))
	injury := f.Inject(n.c, on, n.chance) // may block, so n.mu is not held
	return func() {
		var err error
		if injury.Undo != nil {
			err = injury.Undo()
		}
		proof := ""
		if injury.Proof != nil {
			proof = injury.Proof()
		}
		n.mu.Lock()
		defer n.mu.Unlock()
		n.release(b)
		if err != nil {
			n.errs = append(n.errs, fmt.Errorf("undoing %s on %s: %w", f.Name, on, err))
		}
		if proof == "" {
			n.log(fmt.Sprintf("fault: %s on %s ended with no effect", f.Name, on))
			return
		}
		n.tallies[f.Name].Proven++
		n.log(fmt.Sprintf("fault: %s on %s ended: %s", f.Name, on, proof))
	}
}

func (n *nemesis) addError(err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.errs = append(n.errs, err)
}

// claim records the injection of a fault. It returns nil if the fault does not apply or conflicts with
// an active one.
func (n *nemesis) claim(f Fault, on string, applies bool) *injection {
	n.mu.Lock()
	defer n.mu.Unlock()
	tally := n.tallies[f.Name]
	if !applies || n.conflicts(f, on) {
		tally.Passed++
		return nil
	}
	tally.Injected++
	n.activeKeys[exclusionKey(f, on)] = true
	n.disabledBy[f.disables(on)]++
	n.active[affects(f, on)]++
	b := &injection{Fault: f, on: on, from: time.Now()}
	n.injections = append(n.injections, b)
	return b
}

// release records the end of a fault. The caller must hold n.mu.
func (n *nemesis) release(b *injection) {
	b.to = time.Now()
	delete(n.activeKeys, exclusionKey(b.Fault, b.on))
	n.disabledBy[b.disables(b.on)]--
	n.healed[b.disables(b.on)] = b.to
	n.active[affects(b.Fault, b.on)]--
	n.ended[affects(b.Fault, b.on)] = b.to
}

// affects returns the machine whose calls a fault may delay, allNodes for all machines, or "" if the
// healthMonitor can observe the fault's effects itself.
func affects(f Fault, on string) string {
	switch {
	case f.Name == faultTransferSeries, f.Name == faultRollingKill:
		return ""
	case f.On == OnCluster, f.Disables == DisablesEveryone:
		return allNodes
	}
	return on
}

// lastAffected returns when a fault last affected a machine, which is now if one still does.
func (n *nemesis) lastAffected(machine string, now time.Time) time.Time {
	n.mu.Lock()
	defer n.mu.Unlock()
	switch {
	case n.active[machine]+n.active[allNodes] > 0:
		return now
	case n.ended[allNodes].After(n.ended[machine]):
		return n.ended[allNodes]
	}
	return n.ended[machine]
}

// transferredAt reports whether a leader that was last seen working at the given offset was then asked
// to transfer leadership, and no other fault of a node could interfere.
func (n *nemesis) transferredAt(seen time.Duration, at func(time.Time) time.Duration) (transferred bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, b := range n.injections {
		switch {
		case b.On == OnClient, !b.to.IsZero() && at(b.to) < seen, at(b.from) > seen+n.c.opts.ElectionTimeout:
		case b.Name != faultTransfer && b.Name != faultTransferSeries:
			return false
		case at(b.from) <= seen+healthPeriod:
			transferred = true
		}
	}
	return transferred
}

// disabled reports whether an active fault disables a node, and when the last such fault ended.
func (n *nemesis) disabled(id string) (now bool, healed time.Time) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if healed = n.healed[id]; n.healed[allNodes].After(healed) {
		healed = n.healed[allNodes]
	}
	return n.disabledBy[id]+n.disabledBy[allNodes] > 0, healed
}

// conflicts reports whether a fault conflicts with an active one. A node has at most one fault at a time, so
// that each can be undone independently.
func (n *nemesis) conflicts(f Fault, on string) bool {
	if f.On != OnCluster {
		return n.activeKeys[exclusionKey(f, on)] || n.activeKeys[allNodes]
	}
	return len(n.activeKeys) > 0
}

// exclusionKey returns a key that at most one active fault may have. For a node, it is the machine name.
// Different faults of a client are independent and most harmful in combination, so a client's key
// includes the fault's name.
func exclusionKey(f Fault, on string) string {
	if f.On == OnClient {
		return on + " " + f.Name
	}
	return on
}

// target resolves a role such as "leader" to a machine. It returns false if no machine has the role.
func (n *nemesis) target(on string) (string, bool) {
	pickAny := func(names []string) (string, bool) {
		if len(names) == 0 {
			return "", false
		}
		return pick(n.chance, names), true
	}
	leader := ""
	if l := n.c.currentLeader(); l != nil {
		leader = l.ID()
	}
	switch on {
	case roleLeader:
		return leader, leader != ""
	case roleFollower:
		return pickAny(n.c.others(leader))
	case roleNode:
		return pickAny(n.c.IDs())
	case roleClient:
		var names []string
		for _, cl := range n.c.allClients() {
			names = append(names, cl.Name)
		}
		return pickAny(names)
	}
	return on, true
}

// periods returns the period of every injected fault.
func (n *nemesis) periods(at func(time.Time) time.Duration) (all []oracle.Period) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, b := range n.injections {
		p := oracle.Period{From: at(b.from), To: at(time.Now()), What: b.Name + " on " + b.on}
		if !b.to.IsZero() {
			p.To = at(b.to)
		}
		all = append(all, p)
	}
	return all
}
