package chaoscmd

import (
	"fmt"
	"slices"
)

const passesWithoutWorkAdvice = "the check passed before the workers started: reset the data before each run, " +
	"and make the check fail if no work was done"

// advice returns the reasons why the run is inconclusive.
func (r *run) advice() (all []string) {
	if r.check == "" {
		all = append(all, "nothing checked the result: pass --check with a command that tests your invariant")
	}
	if r.passesWithoutWork {
		all = append(all, passesWithoutWorkAdvice)
	}
	if len(r.report.Faults) == 0 && !r.report.checkFailed() {
		all = append(all, "no fault was injected: remove --faults none")
	}
	if r.grants == 0 {
		return append(all, "no worker took a lock: make the program take its endpoints from $SEMANODE_ENDPOINTS "+
			"(in Go, client.FromEnv), or increase --duration",
			`with a Redis library, each worker must start its own "semanode redis-gateway"; test an embedded node with package testcluster`)
	}
	if r.stuck != "" {
		all = append(all, r.stuck)
	}
	lacksFaults := slices.ContainsFunc(r.report.Faults, tally.isUnproven)
	for _, t := range r.report.Faults {
		if t.isUnproven() {
			all = append(all, fmt.Sprintf("the fault %q had too little effect: %s", t.Name, r.faultAdvice(t)))
		}
	}
	for _, c := range r.report.Names {
		lacksPauses := c.needsPauses() && slices.Contains(r.faults, "pause")
		mayBeCause := !c.Ignored && (lacksPauses || lacksFaults)
		switch {
		case mayBeCause && c.abandoned:
			all = append(all, fmt.Sprintf("no worker took %q again after its holder lost it: make the program acquire it again "+
				"or exit after a loss, or exclude it with --ignore", c.Name))
		case mayBeCause && c.mayBeQueue:
			all = append(all, fmt.Sprintf("%q may be the queue of a pool, under which no work runs: if so, exclude it with --ignore %[1]q", c.Name))
		case lacksPauses:
			all = append(all, fmt.Sprintf("%q needs %d pauses of each kind: test with fewer names, make the workers compete for it "+
				"more often, hold it for 200ms, use --duration %v, or exclude it with --ignore", c.Name, minPauses, 2*r.limit()))
		}
	}
	return all
}

// faultAdvice returns what to change so that a fault has an effect.
func (r *run) faultAdvice(t tally) string {
	isAbandoned := func(c coverage) bool { return c.abandoned && !c.Ignored }
	switch {
	case slices.ContainsFunc(r.report.Names, isAbandoned):
		return "the workers stopped taking a lock"
	case t.Injected > 0 && t.Effective == 0:
		return faults[t.Name].advice
	case t.misses >= maxMisses:
		return fmt.Sprintf("%d further tries came after the release, so the locks were released too soon; hold them longer, "+
			"for example with a sleep of 200ms in every section, also in those that write nothing", t.misses)
	default:
		return fmt.Sprintf("the run ended first; use a shorter TTL, take locks more often, reduce this machine's load, or use --duration %v",
			2*max(timeNeeded(r.faults, r.ttl), r.limit()))
	}
}

// failureAdvice returns how to find the cause of a failed check.
func (r *run) failureAdvice() string {
	if len(r.report.Faults) == 0 {
		return "no fault was injected, so look for work outside the lock, such as a commit after the release"
	}
	return fmt.Sprintf("to repeat the fault schedule, add --seed %d; to see whether the failure needs a fault, use --faults none", r.seed)
}

// caveats returns what a pass does not show.
func (rep report) caveats() []string {
	all := []string{"a pause rarely hits a short gap, such as between a check of the lock and a write: sleep there",
		"the check saw only the final data, so it can miss a stale write that was overwritten, unless it checks an append-only log"}
	for _, c := range rep.Names {
		if !c.Released && c.Overlapping+c.Sequential > 0 {
			all = append(all, fmt.Sprintf("%q was never released, so the pauses may have missed the work: keep its holder busy", c.Name))
		}
	}
	return all
}
