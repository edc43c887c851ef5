//go:build linux

package conformance

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/semanode/sema/tests/conformance/internal/driver"
	"github.com/semanode/sema/tests/conformance/internal/judge"
	"github.com/semanode/sema/tests/conformance/internal/schedule"
)

var (
	firstSeed     = flag.Uint64("first-seed", 1, "first seed of the scenario Generated")
	seedCount     = flag.Uint64("seeds", schedule.DefaultSeeds, "number of consecutive seeds of the scenario Generated")
	extraSeeds    = flag.Uint64("extra-seeds", 2*schedule.DefaultSeeds, "maximum number of further seeds if too few cases were judged")
	parallelSeeds = flag.Uint("parallel-seeds", 8, "number of seeds that run concurrently")
	explain       = flag.Bool("explain", false, "log every schedule of Generated, its measurements, and the losses that they excuse")
	minJudged     = flag.Int("min-judged", 25, "fail unless Generated judges this percentage of each driver's cases of each property "+
		"(half as much for fairness; by default 0 if there are too few seeds for all themes); "+
		"0 also skips a fixed scenario that is never judged")
)

// The parts of the lease contract, and the kinds of cases that are counted separately so that none goes unjudged.
var (
	safety           = judge.Property{Name: "safety", Condition: "the client entered its block"}
	leaseStart       = judge.Property{Name: "lease start", Condition: "the stranded holder entered its block"}
	overlap          = judge.Property{Name: "overlap", Condition: "the late response to a renewal extended the lease"}
	cancellation     = judge.Property{Name: "cancellation", Condition: "a call gave up after it was sent, in a batch if the driver has that feature"}
	noNeedlessLoss   = judge.Property{Name: "no needless loss", Condition: "every renewal had to fit into its budget"}
	fairness         = judge.Property{Name: "fairness", Condition: "the waiter had time to move to a working node", Rare: true}
	balancedLoss     = judge.Property{Name: "balanced loss", Condition: noNeedlessLoss.Condition}
	balancedFairness = judge.Property{Name: "balanced fairness", Condition: fairness.Condition + ", and its load balancer selected one", Rare: true}
	nothingLeft      = judge.Property{Name: "nothing left behind", Condition: "no earlier renewal could still be in transit"}
	recovered        = judge.Property{Name: "recovery", Condition: "the faults had ended"}
	batched          = judge.Property{Name: "batched", Condition: `the holder renewed in a batch, as the feature "batch" requires`}
)

// commonProperties are those of every driver.
var commonProperties = []judge.Property{
	safety, leaseStart, overlap, cancellation, noNeedlessLoss, fairness, balancedLoss, balancedFairness, nothingLeft, recovered,
}

// results are those of one driver for all seeds. The fields are guarded by mu while seeds are running.
type results struct {
	mu       sync.Mutex
	tally    judge.Tally
	failures []string
}

func (r *results) count(p judge.Property, judged bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.tally.Count(p, judged)
}

func (r *results) addLoad(m judge.Measurements) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.tally.AddLoad(m)
}

func (r *results) fail(report string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.failures = append(r.failures, report)
}

// testGenerated runs the schedule of each seed with all drivers at once, and reports the results in a subtest for each.
func testGenerated(t *testing.T, semanode string, drivers []driver.Config) {
	all := map[string]*results{}
	tallies := map[string]*judge.Tally{}
	for _, d := range drivers {
		all[d.Name] = &results{}
		tallies[d.Name] = &all[d.Name].tally
	}
	plan := judge.Plan{
		Seeds:      judge.Seeds{First: *firstSeed, Count: *seedCount},
		ExtraSeeds: *extraSeeds,
		RoundSize:  schedule.DefaultSeeds,
		Properties: commonProperties,
	}
	plan.MinPercent, plan.RarePercent = minJudgedPercents()
	ran := plan.Run(tallies, func(seeds judge.Seeds, names []string) (passed bool) {
		selected := slices.DeleteFunc(slices.Clone(drivers), func(d driver.Config) bool { return !slices.Contains(names, d.Name) })
		// A seed needs about 3 s of CPU time for each driver. At this pace, two cores have time to spare.
		startInterval := time.Duration(len(selected)) * 2 * time.Second
		parallel := max(1, *parallelSeeds)
		if isExtra := seeds.First != *firstSeed; isExtra {
			parallel = 1 // a slow machine would leave as many cases unjudged again
		}
		runSeeds(seeds, parallel, startInterval, func(seed uint64) {
			r := &seedRun{seed: seed, schedule: schedule.Draw(seed)}
			if err := r.run(t, semanode, selected, all); err != nil {
				t.Errorf("seed %d: %v\n%s\nRepeat with: %s", seed, err, r.schedule, repeatCommand(seed))
			}
		})
		violated := slices.ContainsFunc(names, func(name string) bool { return len(all[name].failures) > 0 })
		return !violated && !t.Failed()
	})

	printJudged(ran, drivers, all)
	for _, d := range drivers {
		t.Run(d.Name, all[d.Name].report)
	}
}

// minJudgedPercents returns the quotas for -min-judged. Its default does not apply to a run of a few seeds, because some
// themes have no cases of a property within the contract.
func minJudgedPercents() (common, rare int) {
	explicit := false
	flag.Visit(func(f *flag.Flag) { explicit = explicit || f.Name == "min-judged" })
	if !explicit && *seedCount < schedule.DefaultSeeds {
		return 0, 0
	}
	return *minJudged, *minJudged / 2 // most schedules leave a waiter too little time, even on an idle machine
}

// runSeeds runs seeds concurrently, and waits for them.
func runSeeds(seeds judge.Seeds, parallel uint, startInterval time.Duration, run func(seed uint64)) {
	var runs sync.WaitGroup
	slots := make(chan struct{}, parallel)
	for i := range seeds.Count {
		slots <- struct{}{}
		runs.Go(func() {
			defer func() { <-slots }()
			run(seeds.First + i)
		})
		time.Sleep(startInterval)
	}
	runs.Wait()
}

func (r *results) report(t *testing.T) {
	for _, failure := range r.failures {
		t.Error(failure)
	}
	if err := r.tally.Check(); err != nil {
		t.Error(err)
	}
	if r.tally.Empty() {
		t.Skip(`no case ran: the driver needs the feature "ping" (see README.md)`)
	}
}

// printJudged prints to standard output, because the log of a passing test is hidden without -v.
func printJudged(ran judge.Seeds, drivers []driver.Config, all map[string]*results) {
	w := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	defer w.Flush()
	fmt.Fprintf(w, "Generated: cases judged with -first-seed=%d -seeds=%d", ran.First, *seedCount)
	if extra := ran.Count - *seedCount; extra > 0 {
		fmt.Fprintf(w, " and %d extra seeds", extra)
	}
	fmt.Fprint(w, "\nproperty")
	for _, d := range drivers {
		fmt.Fprintf(w, "\t%s", d.Name)
	}
	for _, p := range append(slices.Clone(commonProperties), batched) {
		fmt.Fprintf(w, "\n%s", p.Name)
		for _, d := range drivers {
			judged, cases := all[d.Name].tally.Judged(p)
			fmt.Fprintf(w, "\t%d of %d", judged, cases)
		}
	}
	fmt.Fprintln(w)
}

// repeatCommand returns the command that runs one seed again with the same clients.
func repeatCommand(seed uint64) string {
	command := fmt.Sprintf("go test ./tests/conformance -count=1 -run Conformance/Generated -first-seed=%d -seeds=1", seed)
	flag.Visit(func(f *flag.Flag) {
		if slices.Contains([]string{"drivers", "driver-command", "clients", "python", "python-path"}, f.Name) {
			command += fmt.Sprintf(" -%s='%s'", f.Name, strings.ReplaceAll(f.Value.String(), "'", `'\''`))
		}
	})
	return command
}
