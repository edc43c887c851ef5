package testcluster

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"github.com/semanode/sema/testcluster/history"
)

// nemesis injects the faults of a schedule.
type nemesis struct {
	c      *Cluster
	faults map[string]Fault
	chance *rand.Rand // used by run's goroutine only
	log    func(text string)

	invalid error // of the faults it was made with

	mu         sync.Mutex
	busyPlaces map[string]bool // where a fault strikes now, see place
	strikes    []*strike
	disabledBy map[string]int       // number of faults that disable a node now; allNodes for those that disable all
	healed     map[string]time.Time // when the last fault that disabled a node was over
	active     map[string]int       // number of faults that affect a machine now, see affects
	ended      map[string]time.Time // when the last fault that affected a machine ended
	tallies    map[string]*Tally
	errs       []error
}

// strike is one time that a fault struck.
type strike struct {
	Fault
	on       string
	from, to time.Time // to is zero while it lasts
}

// Tally counts the injections of one fault and their results.
type Tally struct {
	Injected int
	Proven   int // injections that had an effect
	Passed   int // steps skipped because the fault did not apply at the time
}

func newNemesis(c *Cluster, faults []Fault, seed uint64, log func(string)) *nemesis {
	n := &nemesis{c: c, faults: map[string]Fault{}, chance: rand.New(rand.NewPCG(seed, 5)), log: log,
		busyPlaces: map[string]bool{}, disabledBy: map[string]int{}, healed: map[string]time.Time{}, tallies: map[string]*Tally{},
		active: map[string]int{}, ended: map[string]time.Time{}}
	for _, f := range faults {
		n.invalid = errors.Join(n.invalid, f.validate())
		if _, again := n.faults[f.Name]; again {
			n.invalid = errors.Join(n.invalid, fmt.Errorf("duplicate fault name %q", f.Name))
		}
		n.faults[f.Name] = f
		n.tallies[f.Name] = new(Tally)
	}
	return n
}

// check returns an error if a fault or a step cannot be carried out.
func (n *nemesis) check(s Schedule) error {
	if n.invalid != nil {
		return n.invalid
	}
	for _, step := range s {
		f, ok := n.faults[step.Fault]
		if !ok {
			return fmt.Errorf("schedule: %q: unknown fault %q", step, step.Fault)
		}
		if roles := f.On.roles(); !fits(step.On, roles) {
			return fmt.Errorf("schedule: %q: fault %s cannot target %q: use one of %s", step, f.Name, step.On, strings.Join(roles, ", "))
		}
	}
	return nil
}

// run carries out the schedule, and returns when every fault is undone. When stop is closed it undoes all faults and
// skips the rest.
func (n *nemesis) run(s Schedule, stop <-chan struct{}) {
	began := time.Now()
	var wg sync.WaitGroup
	defer func() {
		wg.Wait()
		if err := n.c.revive(n.c.machines...); err != nil { // such as one that was about to end when its fault was undone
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

// inject injects the fault of a step and returns what undoes it, or nil if the fault does not apply now.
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
	injury := f.Inject(n.c, on, n.chance) // may take a while: no lock is held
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

// claim marks the machine as struck. It returns nil if the fault does not apply, or another one strikes there.
func (n *nemesis) claim(f Fault, on string, applies bool) *strike {
	n.mu.Lock()
	defer n.mu.Unlock()
	tally := n.tallies[f.Name]
	if !applies || n.busy(f, on) {
		tally.Passed++
		return nil
	}
	tally.Injected++
	n.busyPlaces[place(f, on)] = true
	n.disabledBy[f.disables(on)]++
	n.active[affects(f, on)]++
	b := &strike{Fault: f, on: on, from: time.Now()}
	n.strikes = append(n.strikes, b)
	return b
}

// release records that a fault is over. n.mu is held.
func (n *nemesis) release(b *strike) {
	b.to = time.Now()
	delete(n.busyPlaces, place(b.Fault, b.on))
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
	for _, b := range n.strikes {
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

// disabled reports whether a fault disables a node now, and when the last such fault was over.
func (n *nemesis) disabled(id string) (now bool, healed time.Time) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if healed = n.healed[id]; n.healed[allNodes].After(healed) {
		healed = n.healed[allNodes]
	}
	return n.disabledBy[id]+n.disabledBy[allNodes] > 0, healed
}

// busy reports whether a fault strikes there already. A node has one fault at a time, so that each can be undone by
// itself.
func (n *nemesis) busy(f Fault, on string) bool {
	if f.On != OnCluster {
		return n.busyPlaces[place(f, on)] || n.busyPlaces[allNodes]
	}
	return len(n.busyPlaces) > 0
}

// place is where only one fault may strike at a time. That is a machine. A client may have several faults, as they are
// independent there and worst together, but each only once.
func place(f Fault, on string) string {
	if f.On == OnClient {
		return on + " " + f.Name
	}
	return on
}

// target returns the machine for a role such as "leader".
func (n *nemesis) target(on string) (string, bool) {
	pick := func(names []string) (string, bool) {
		if len(names) == 0 {
			return "", false
		}
		return names[n.chance.IntN(len(names))], true
	}
	leader := ""
	if l := n.c.leading(); l != nil {
		leader = l.ID()
	}
	switch on {
	case theLeader:
		return leader, leader != ""
	case aFollower:
		return pick(n.c.others(leader))
	case aNode:
		return pick(n.c.IDs())
	case aClient:
		var names []string
		for _, cl := range n.c.allClients() {
			names = append(names, cl.Name)
		}
		return pick(names)
	}
	return on, true
}

// periods returns which faults struck, and when.
func (n *nemesis) periods(at func(time.Time) time.Duration) (all []history.Period) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, b := range n.strikes {
		p := history.Period{From: at(b.from), To: at(time.Now()), What: b.Name + " on " + b.on}
		if !b.to.IsZero() {
			p.To = at(b.to)
		}
		all = append(all, p)
	}
	return all
}
