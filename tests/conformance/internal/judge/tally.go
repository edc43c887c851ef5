package judge

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"
)

// Property is a kind of case.
type Property struct {
	Name      string
	Condition string // under which a case is judged
	Rare      bool   // few cases meet the condition on a busy machine; see [Plan]
}

// Tally counts the cases of one driver. The zero value is ready to use. It is not safe for concurrent use.
type Tally struct {
	cases, judged map[Property]int
	quotas        []quota
	// stalled is the part of measured in which the driver or the suite did not run.
	stalled, measured time.Duration
	slowReads, reads  int
}

// quota is the number of cases of a property that must be judged.
type quota struct {
	property Property
	judged   int
}

// Count adds a case.
func (t *Tally) Count(p Property, judged bool) {
	if t.cases == nil {
		t.cases = map[Property]int{}
		t.judged = map[Property]int{}
	}
	t.cases[p]++
	if judged {
		t.judged[p]++
	}
}

// AddLoad records the load during one seed, which [Tally.Check] reports as a possible cause.
func (t *Tally) AddLoad(m Measurements) {
	var end time.Duration
	for _, n := range m.Nodes {
		for _, p := range n.Probes {
			end = max(end, p.To)
		}
	}
	t.reads += m.Reads
	t.slowReads += m.SlowReads
	t.measured += end
	t.stalled += m.stalled(Span{0, end})
}

// Judged returns how many cases of a property were judged, and how many there were.
func (t *Tally) Judged(p Property) (judged, cases int) { return t.judged[p], t.cases[p] }

// Empty reports whether the driver has run no case.
func (t *Tally) Empty() bool { return len(t.cases) == 0 }

// require sets the quotas to a percentage of the cases so far, and at least one. It applies to the plan's properties,
// even if they have no cases, and to all others that have. Later cases do not raise the quotas.
func (t *Tally) require(plan Plan) {
	if plan.MinPercent <= 0 || t.Empty() {
		return
	}
	properties := slices.Clone(plan.Properties)
	for p := range t.cases {
		if !slices.Contains(properties, p) {
			properties = append(properties, p)
		}
	}
	for _, p := range properties {
		percent := plan.MinPercent
		if p.Rare && plan.RarePercent > 0 {
			percent = plan.RarePercent
		}
		roundedUp := (t.cases[p]*percent + 99) / 100
		t.quotas = append(t.quotas, quota{p, max(1, roundedUp)})
	}
}

// Check returns an error if too few cases were judged in [Plan.Run].
func (t *Tally) Check() error {
	var errs []error
	for _, q := range t.quotas {
		if judged, cases := t.Judged(q.property); judged < q.judged {
			errs = append(errs, fmt.Errorf("%s: judged only %d of %d cases, want %d: a case is judged only if %s",
				q.property.Name, judged, cases, q.judged, q.property.Condition))
		}
	}
	if len(errs) == 0 {
		return nil
	}
	return errors.Join(append(errs, t.likelyCause())...)
}

// likelyCause distinguishes a busy machine from a client or a schedule that does not produce the cases.
func (t *Tally) likelyCause() error {
	const busyPercent = 3
	load := fmt.Sprintf("the driver or the suite was stalled for %.0f s of %.0f s, and %d of %d direct reads were slow",
		t.stalled.Seconds(), t.measured.Seconds(), t.slowReads, t.reads)
	stalledOften := t.stalled*100 > t.measured*busyPercent
	slowOften := t.slowReads*100 > t.reads*busyPercent
	if stalledOften || slowOften {
		return fmt.Errorf("the machine was too busy: %s; lower -parallel-seeds, or use an idle machine", load)
	}
	return fmt.Errorf("load is an unlikely cause: %s; run with -v -explain to see the measurements", load)
}

// Seeds is a range of consecutive seeds.
type Seeds struct{ First, Count uint64 }

// Plan describes which seeds to run, and how many of their cases must be judged.
type Plan struct {
	Seeds Seeds
	// ExtraSeeds limits the seeds that follow if too few cases were judged. They run in rounds of RoundSize, which must
	// be positive.
	ExtraSeeds, RoundSize uint64
	// MinPercent is the percentage of the cases of Seeds that must be judged, for each driver and property. The cases of
	// extra seeds count toward it.
	MinPercent int
	// RarePercent, unless it is zero, replaces MinPercent for rare properties.
	RarePercent int
	// Properties must have a judged case for every driver, unless MinPercent is zero.
	Properties []Property
}

// Run runs the planned seeds with all drivers, and then extra seeds with those that have too few judged cases. The
// function run must add its cases to the tallies, which are keyed by driver. Run returns the seeds that have run.
//
// No seed runs twice, and none follows a failure, so extra seeds can find a violation but cannot hide one.
func (p Plan) Run(tallies map[string]*Tally, run func(seeds Seeds, drivers []string) (passed bool)) Seeds {
	drivers := slices.Sorted(maps.Keys(tallies))
	ran := p.Seeds
	if !run(ran, drivers) {
		return ran // without quotas, because a failure also ends cases early
	}
	for _, t := range tallies {
		t.require(p)
	}
	for left := p.ExtraSeeds; left > 0; {
		lacking := slices.DeleteFunc(slices.Clone(drivers), func(name string) bool { return tallies[name].Check() == nil })
		if len(lacking) == 0 {
			break
		}
		round := Seeds{First: ran.First + ran.Count, Count: min(left, p.RoundSize)}
		ran.Count += round.Count
		left -= round.Count
		if !run(round, lacking) {
			break
		}
	}
	return ran
}
