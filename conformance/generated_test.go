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

	"github.com/semanode/sema/conformance/internal/driver"
	"github.com/semanode/sema/conformance/internal/schedule"
)

var (
	firstSeed     = flag.Uint64("first-seed", 1, "first seed of the scenario Generated")
	seedCount     = flag.Uint64("seeds", schedule.DefaultSeeds, "number of consecutive seeds of the scenario Generated")
	parallelSeeds = flag.Uint("parallel-seeds", 8, "number of seeds that run concurrently")
	explain       = flag.Bool("explain", false, "log every schedule of Generated, its measurements, and the losses that they excuse")
	minJudged     = flag.Int("min-judged", 0, "fail unless Generated judges this percentage of each driver's cases of each property")
)

// property is a part of the lease contract.
type property string

const (
	safety         property = "safety"
	leaseStart     property = "lease start" // the cases of safety that a schedule.Stranding describes
	noNeedlessLoss property = "no needless loss"
	fairness       property = "fairness"
	nothingLeft    property = "nothing left behind"
	batched        property = "batched" // the holders that are meant to renew in batches, and count as judged if they did
)

var properties = []property{safety, leaseStart, noNeedlessLoss, fairness, nothingLeft, batched}

// results are those of one driver for all seeds.
type results struct {
	mu            sync.Mutex
	cases, judged map[property]int
	failures      []string
}

func (r *results) count(p property, judged bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.cases[p]++
	if judged {
		r.judged[p]++
	}
}

func (r *results) fail(report string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.failures = append(r.failures, report)
}

// testGenerated runs the schedule of each seed with all drivers at once, and reports the results in a subtest for each.
func testGenerated(t *testing.T, semanode string, drivers []driver.Config) {
	// A seed needs about 2 s of CPU time for each driver. At this pace, two cores have time to spare.
	const startInterval = 1500 * time.Millisecond // for each driver
	all := map[string]*results{}
	for _, d := range drivers {
		all[d.Name] = &results{cases: map[property]int{}, judged: map[property]int{}}
	}
	var runs sync.WaitGroup
	slots := make(chan struct{}, max(1, *parallelSeeds))
	for i := range *seedCount {
		slots <- struct{}{}
		runs.Go(func() {
			defer func() { <-slots }()
			r := &seedRun{seed: *firstSeed + i, schedule: schedule.Draw(*firstSeed + i)}
			if err := r.run(t, semanode, drivers, all); err != nil {
				t.Errorf("seed %d: %v\n%s\nRepeat with: %s", r.seed, err, r.schedule, repeatCommand(r.seed))
			}
		})
		time.Sleep(time.Duration(len(drivers)) * startInterval)
	}
	runs.Wait()

	printJudged(drivers, all)
	for _, d := range drivers {
		t.Run(d.Name, all[d.Name].report)
	}
}

func (r *results) report(t *testing.T) {
	for _, failure := range r.failures {
		t.Error(failure)
	}
	for _, p := range properties {
		if r.judged[p]*100 < r.cases[p]**minJudged {
			t.Errorf("%s: judged only %d of %d cases: lower -parallel-seeds, or use an idle machine", p, r.judged[p], r.cases[p])
		}
	}
	if r.cases[batched] > 0 && r.judged[batched] == 0 {
		t.Errorf(`none of %d holders renewed in a batch, although the driver has the feature "batch"`, r.cases[batched])
	}
	if len(r.cases) == 0 {
		t.Skip(`no case ran: the driver needs the feature "ping" (see README.md)`)
	}
}

// printJudged prints to standard output, because the log of a passing test is hidden without -v.
func printJudged(drivers []driver.Config, all map[string]*results) {
	w := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	defer w.Flush()
	fmt.Fprintf(w, "Generated: cases judged with -first-seed=%d -seeds=%d\ndriver", *firstSeed, *seedCount)
	for _, p := range properties {
		fmt.Fprintf(w, "\t%s", p)
	}
	for _, d := range drivers {
		fmt.Fprintf(w, "\n%s", d.Name)
		for _, p := range properties {
			fmt.Fprintf(w, "\t%d of %d", all[d.Name].judged[p], all[d.Name].cases[p])
		}
	}
	fmt.Fprintln(w)
}

// repeatCommand returns the command that runs one seed again with the same clients.
func repeatCommand(seed uint64) string {
	command := fmt.Sprintf("go test ./conformance -count=1 -run Conformance/Generated -first-seed=%d -seeds=1", seed)
	flag.Visit(func(f *flag.Flag) {
		if slices.Contains([]string{"drivers", "driver-command", "clients", "python", "python-path"}, f.Name) {
			command += fmt.Sprintf(" -%s='%s'", f.Name, strings.ReplaceAll(f.Value.String(), "'", `'\''`))
		}
	})
	return command
}
