package testcluster_test

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/testkit/oracle"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/testcluster"
	"github.com/semanode/sema/testcluster/internal/feature"
	"github.com/semanode/sema/testcluster/internal/lockhistory"
)

var (
	chaosDuration  = flag.Duration("duration", 0, "total virtual time of TestChaos; if 0, a few short runs, or 60 h with -whole")
	chaosSchedule  = flag.String("schedule", "", "file with a schedule to replay, as saved by a failing run")
	chaosSeed      = flag.Uint64("seed", 0, "seed from which TestChaos derives all seeds; random if 0")
	chaosFaults    = flag.String("faults", "", "faults that TestChaos injects, such as kill,isolate; all if empty")
	chaosWorkloads = flag.String("workloads", "", "workloads that TestChaos runs, such as idle,far; all if empty")
	chaosProfile   = flag.String("profile", "", `runs of TestChaos: "normal", "dense" (closely spaced faults), "mixed" (random features), "operator" (also clones and reverts), "clock-tokens", "shared-storage", "limits", "quick", or one by name, such as "five nodes"; if empty, "normal" with SEMA_LONG, -whole, -duration, -workloads or -schedule, and otherwise "quick"`)
)

// chaosRun is a named configuration for Chaos. Heartbeats dominate the cost of virtual time, so most
// runs use long election timeouts.
type chaosRun struct {
	name string
	opts testcluster.ChaosOptions
}

// workloadNames lists the values of the flag -workloads.
var workloadNames = []string{"busy", "idle", "large-client", "extreme", "far", "http", "multi-lock", "cutoff", "brief", "mixed"}

// workloads returns the workloads that a run belongs to.
func (r chaosRun) workloads() (names []string) {
	w := r.opts.Workload
	far := r.opts.MinLatency >= 10*time.Millisecond
	if r.opts.IsMixed() {
		return []string{"mixed"}
	}
	for i, is := range []bool{!w.Idle && w.Locks == 0 && !w.Extreme && !far, w.Idle, w.Locks > 0, w.Extreme, far, w.HTTPWorkers > 0,
		w.MultiLocks, w.Cutoffs, r.opts.HasBriefHolders()} {
		if is {
			names = append(names, workloadNames[i])
		}
	}
	return names
}

// withWorkloads returns the runs that the flag -workloads selects.
func withWorkloads(t *testing.T, runs []chaosRun) []chaosRun {
	t.Helper()
	if *chaosWorkloads == "" {
		return runs
	}
	wanted := strings.Split(*chaosWorkloads, ",")
	for _, name := range wanted {
		if !slices.ContainsFunc(runs, func(r chaosRun) bool { return slices.Contains(r.workloads(), name) }) {
			t.Fatalf("-workloads: profile %q has no workload %q; the normal profile has %v", chaosProfileName(), name, workloadNames)
		}
	}
	return slices.DeleteFunc(runs, func(r chaosRun) bool {
		return !slices.ContainsFunc(r.workloads(), func(name string) bool { return slices.Contains(wanted, name) })
	})
}

type (
	chaos    = testcluster.ChaosOptions
	options  = testcluster.Options
	workload = testcluster.Workload
)

// chaosProfileName returns the value of the flag -profile, or its default.
func chaosProfileName() string {
	switch {
	case *chaosProfile != "":
		return *chaosProfile
	case testutil.LongEnabled(), *whole, *chaosDuration > 0, *chaosWorkloads != "", *chaosSchedule != "":
		return "normal"
	}
	return "quick"
}

// sharedStorageRun is the duration of each run of the profile "shared-storage".
const sharedStorageRun = 5 * time.Minute

// limitsRun is the duration of the shortest runs of the profile "limits".
const limitsRun = 10 * time.Minute

// chaosRuns returns the runs of a profile. TestChaos cycles through them.
func chaosRuns(t *testing.T, profile string) []chaosRun {
	t.Helper()
	slow := workload{Think: 30 * time.Second, Timeout: 15 * time.Second}
	idle := chaosRun{"idle", chaos{Duration: 7 * time.Hour, Gap: 5 * time.Minute, Options: options{ElectionTimeout: 30 * time.Second},
		Workload: workload{Idle: true, Timeout: 2 * time.Hour}}}
	long := chaosRun{"long", chaos{Duration: 8 * time.Hour, Gap: time.Minute, Options: options{ElectionTimeout: 10 * time.Second}, Workload: slow}}
	overHTTP := func(w workload) workload {
		w.Clients = 3
		w.Workers = 1
		w.HTTPWorkers = 2
		w.Semaphores = 3
		return w
	}
	multi := func(w workload) workload {
		w.MultiLocks = true
		w.Cutoffs = true
		w.Semaphores = 8
		return w
	}
	mixed := func(name string, length, gap time.Duration, o options, w workload) chaosRun {
		w.Clients = 2
		w.Workers = 2
		w.HTTPWorkers = 2
		w.Semaphores = 6
		return chaosRun{name, testcluster.Mixed(chaos{Duration: length, Gap: gap, Options: o, Workload: w, MinOps: max(1, int(length/time.Minute))}, 0)}
	}
	mixedFast := mixed("mixed, fast", 5*time.Minute, 10*time.Second, options{}, workload{Think: time.Second})
	mixedQuick := mixed("quick, mixed", 40*time.Second, 10*time.Second, options{ElectionTimeout: 2 * time.Second}, workload{Think: time.Second})
	mixedFar := mixed("mixed, far", 10*time.Minute, 20*time.Second,
		options{Nodes: 5, MinLatency: 50 * time.Millisecond, MaxLatency: 150 * time.Millisecond, ElectionTimeout: 3 * time.Second}, workload{})
	mixedLong := mixed("mixed, long", time.Hour, time.Minute, options{ElectionTimeout: 20 * time.Second},
		workload{Think: 20 * time.Second, Timeout: 20 * time.Second})
	mistakes := []testcluster.Fault{fault(t, "clone"), fault(t, "revert")}
	for i := range 14 { // each name is drawn equally often, and these apply only while no other fault is active
		again := mistakes[i%2]
		again.Name += fmt.Sprint("-", 2+i/2)
		mistakes = append(mistakes, again)
	}
	operator := func(name string, length, gap time.Duration, o options, w workload) chaosRun {
		return chaosRun{name, chaos{Duration: length, Gap: gap, Options: o, Workload: w, MinOps: int(length / time.Minute),
			Faults: append(testcluster.Faults(), mistakes...)}}
	}
	smallTokens := options{Tune: func(cfg *cluster.Config) { cfg.Host.SmallTokens = true }} // as in an upgraded cluster
	brief := func(name string, length, gap time.Duration, faults []testcluster.Fault) chaosRun {
		return chaosRun{name, testcluster.WithBriefHolders(chaos{Duration: length, Gap: gap, Faults: faults,
			Options: options{Tune: testcluster.UnevenLogs}, Workload: workload{Clients: 3}})}
	}
	lagFaults := []testcluster.Fault{testcluster.LagFault(), fault(t, "kill"), fault(t, "transfer"), fault(t, "reorder")}
	sharedStorage := func(name string, o options, w workload) chaosRun {
		var faults []testcluster.Fault
		for _, name := range []string{"all-disks-stalled", "disk-stalled", "leader-disk-hangs", "kill", "transfer"} {
			faults = append(faults, fault(t, name))
		}
		return chaosRun{name, chaos{Duration: sharedStorageRun, Gap: 20 * time.Second, Options: o, Workload: w, MinOps: 10, Faults: faults}}
	}
	limited := func(w workload) workload {
		w.Limits = true
		return w
	}
	profiles := map[string][]chaosRun{
		"limits": {
			{"limits, fast", chaos{Duration: limitsRun, Gap: 8 * time.Second, Workload: limited(overHTTP(workload{Think: time.Second}))}},
			{"limits, multi-lock", chaos{Duration: limitsRun, Gap: 8 * time.Second, Options: options{ElectionTimeout: 2 * time.Second},
				Workload: limited(multi(workload{Think: time.Second}))}},
			{"limits, far", chaos{Duration: 2 * limitsRun, Gap: 15 * time.Second, Workload: limited(workload{HTTPWorkers: 1}),
				Options: options{Nodes: 5, MinLatency: 50 * time.Millisecond, MaxLatency: 150 * time.Millisecond,
					ElectionTimeout: 3 * time.Second}}},
			// This run may be a campaign's only one with clones and reverts, and a shorter one can skip all of either kind.
			operator("limits, reverts", 3*time.Hour, 90*time.Second, options{ElectionTimeout: 10 * time.Second}, limited(slow)),
			{"limits, long", chaos{Duration: 8 * time.Hour, Gap: time.Minute, Options: options{ElectionTimeout: 15 * time.Second},
				Workload: limited(multi(slow))}},
		},
		"shared-storage": {
			sharedStorage("shared storage", options{}, overHTTP(workload{Think: time.Second})),
			sharedStorage("shared storage, five nodes", options{Nodes: 5, ElectionTimeout: 2 * time.Second}, multi(workload{Think: time.Second})),
		},
		"clock-tokens": {
			{"clock tokens", chaos{Duration: 10 * time.Minute, Gap: 8 * time.Second,
				Workload: overHTTP(workload{Think: time.Second}),
				Faults:   []testcluster.Fault{fault(t, "wall-jump"), fault(t, "clock-slewed"), fault(t, "kill"), fault(t, "isolate"), fault(t, "revert")}}},
			mixed("small tokens, mixed", 5*time.Minute, 10*time.Second, smallTokens, workload{Think: time.Second}),
		},
		"operator": {
			operator("operator, fast", 15*time.Minute, 20*time.Second, options{}, workload{}),
			operator("operator, five nodes", 45*time.Minute, 40*time.Second, options{Nodes: 5, ElectionTimeout: 5 * time.Second}, slow),
			operator("operator, long", 9*time.Hour, 90*time.Second, options{ElectionTimeout: 10 * time.Second}, slow),
		},
		"mixed": slices.Concat([]chaosRun{mixedFast, mixedFar}, slices.Repeat([]chaosRun{mixedLong}, 20)),
		"normal": { // the short runs come first, so that ten hours cover all workloads
			{"default", chaos{Duration: 15 * time.Minute, Gap: 8 * time.Second, Workload: workload{Think: time.Second, Semaphores: 3}}},
			{"multi-lock", chaos{Duration: 10 * time.Minute, Gap: 8 * time.Second, Workload: multi(workload{Think: time.Second})}},
			mixedFast,
			brief("brief holders", 5*time.Minute, 8*time.Second, testcluster.Faults()),
			brief("lagging follower", 15*time.Minute, 15*time.Second, lagFaults),
			{"http", chaos{Duration: 10 * time.Minute, Gap: 8 * time.Second, Workload: overHTTP(workload{Think: time.Second})}},
			{"http, far", chaos{Duration: 10 * time.Minute, Gap: 15 * time.Second, Options: options{MinLatency: 50 * time.Millisecond, MaxLatency: 150 * time.Millisecond, ElectionTimeout: 3 * time.Second},
				Workload: overHTTP(workload{})}},
			{"large client", chaos{Duration: 15 * time.Minute, Gap: 2 * time.Minute, Options: options{ElectionTimeout: 2 * time.Second},
				Workload: workload{Clients: 1, Locks: 5000, LockTimeout: time.Minute}}},
			{"extreme", chaos{Duration: 30 * time.Minute, Gap: 30 * time.Second, Options: options{ElectionTimeout: 5 * time.Second},
				Workload: workload{Extreme: true, Think: 15 * time.Second, Timeout: 10 * time.Second}}},
			{"far", chaos{Duration: 30 * time.Minute, Gap: 15 * time.Second, Options: options{MinLatency: 50 * time.Millisecond, MaxLatency: 150 * time.Millisecond, ElectionTimeout: 3 * time.Second}}},
			{"far, large client", chaos{Duration: 3 * time.Minute, Gap: 2 * time.Minute, Options: options{MinLatency: 35 * time.Millisecond, MaxLatency: 37 * time.Millisecond},
				Workload: workload{Clients: 1, Locks: 20_000}}},
			// A round trip takes the documented maximum, and a tenth of the election timeout.
			{"very far", chaos{Duration: 30 * time.Minute, Gap: time.Minute, Options: options{MinLatency: 145 * time.Millisecond, MaxLatency: 150 * time.Millisecond, ElectionTimeout: 3 * time.Second},
				Workload: workload{Think: 10 * time.Second, Timeout: 10 * time.Second, Locks: 1000}}},
			mixedFar,
			mixedLong,
			idle,
			long,
			mixedLong,
			mixedLong,
			{"five nodes", chaos{Duration: 30 * time.Minute, Gap: 10 * time.Second, Options: options{Nodes: 5, ElectionTimeout: 2 * time.Second}}},
			idle,
			{"http, long", chaos{Duration: 8 * time.Hour, Gap: time.Minute, Options: options{ElectionTimeout: 10 * time.Second}, Workload: overHTTP(slow)}},
			{"multi-lock, long", chaos{Duration: 8 * time.Hour, Gap: time.Minute,
				Options: options{ElectionTimeout: 15 * time.Second}, Workload: multi(slow)}},
			{"multi-lock, far", chaos{Duration: 20 * time.Minute, Gap: 15 * time.Second, Workload: multi(workload{}),
				Options: options{Nodes: 5, MinLatency: 50 * time.Millisecond, MaxLatency: 150 * time.Millisecond,
					ElectionTimeout: 3 * time.Second}}},
			{"on disk", chaos{Duration: 10 * time.Minute, Gap: 10 * time.Second, Options: options{OnDisk: true, ElectionTimeout: 2 * time.Second}}},
			idle,
			{"large", chaos{Duration: 30 * time.Minute, Gap: 20 * time.Second, Options: options{ElectionTimeout: 2 * time.Second}, Workload: workload{Semaphores: 12}, Ballast: 500}},
			idle,
			idle,
		},
		"quick": { // the default without SEMA_LONG
			{"quick", chaos{Duration: time.Minute, Gap: 4 * time.Second, MinOps: 3,
				Workload: workload{Clients: 2, HTTPWorkers: 1, Think: time.Second, Semaphores: 3, Locks: 50}}},
			{"quick, multi-lock", chaos{Duration: time.Minute, Gap: 10 * time.Second, MinOps: 3,
				Options: options{ElectionTimeout: 2 * time.Second}, Workload: multi(workload{Clients: 2, Think: time.Second})}},
			mixedQuick,
			{"quick, extreme", chaos{Duration: 40 * time.Second, Gap: 15 * time.Second, MinOps: 1, Options: options{ElectionTimeout: 2 * time.Second},
				Workload: workload{Clients: 2, Extreme: true}, Ballast: 20}},
		},
		"dense": {
			{"dense, 10 s", chaos{Duration: 3 * time.Hour, Gap: 20 * time.Second, Options: options{ElectionTimeout: 10 * time.Second}, Workload: workload{HTTPWorkers: 1, Think: 20 * time.Second, Timeout: 15 * time.Second}}},
			{"dense, 2 s, five nodes", chaos{Duration: 30 * time.Minute, Gap: 4 * time.Second, Options: options{Nodes: 5, ElectionTimeout: 2 * time.Second}}},
			{"dense, 2 s, large", chaos{Duration: 30 * time.Minute, Gap: 5 * time.Second, Options: options{ElectionTimeout: 2 * time.Second}, Ballast: 500}},
			{"dense", chaos{Duration: 15 * time.Minute, Gap: 4 * time.Second, Workload: workload{HTTPWorkers: 1, Think: 2 * time.Second, Semaphores: 3}}},
			{"dense, 10 s, five nodes", chaos{Duration: 2 * time.Hour, Gap: 15 * time.Second, Options: options{Nodes: 5, ElectionTimeout: 10 * time.Second}, Workload: workload{HTTPWorkers: 1, Think: 20 * time.Second, Timeout: 15 * time.Second}}},
			{"dense, multi-lock", chaos{Duration: 30 * time.Minute, Gap: 4 * time.Second,
				Options: options{ElectionTimeout: 2 * time.Second}, Workload: multi(workload{})}},
			{"dense, five nodes", chaos{Duration: 10 * time.Minute, Gap: 3 * time.Second, Options: options{Nodes: 5}, Workload: workload{HTTPWorkers: 1, Think: 2 * time.Second, Timeout: time.Second}}},
		},
	}
	if runs := profiles[profile]; runs != nil {
		return runs
	}
	for _, runs := range profiles {
		for _, r := range runs {
			if r.name == profile {
				return []chaosRun{r}
			}
		}
	}
	t.Fatalf("-profile %q: unknown profile or run", profile)
	return nil
}

// shortRuns returns a shortened run of each kind, and the sum of their virtual time.
func shortRuns(runs []chaosRun) (short []chaosRun, length time.Duration) {
	for _, r := range runs {
		if slices.ContainsFunc(short, func(s chaosRun) bool { return s.name == r.name }) {
			continue
		}
		r.opts.Duration = min(r.opts.Duration/10, 10*time.Minute)
		if testutil.RaceEnabled {
			r.opts.Duration /= 5
		}
		r.opts.MinOps = max(1, int(r.opts.Duration/(20*time.Second))) // a short run may randomly fall below the default
		if r.opts.Workload.Locks /= 20; r.opts.Workload.Idle {
			r.opts.Workload.Timeout = r.opts.Duration / 3
			r.opts.MinOps = 1
		}
		short = append(short, r)
		length += r.opts.Duration
	}
	return short, length
}

// faultsFromFlag returns the faults of the flag -faults, or nil for the default.
func faultsFromFlag(t *testing.T) (faults []testcluster.Fault) {
	t.Helper()
	if *chaosFaults == "" {
		return nil
	}
	for _, name := range strings.Split(*chaosFaults, ",") {
		faults = append(faults, fault(t, name))
	}
	return faults
}

// scheduleFromFlag returns the schedule of the flag -schedule, or nil.
func scheduleFromFlag(t *testing.T) testcluster.Schedule {
	t.Helper()
	if *chaosSchedule == "" {
		return nil
	}
	text, err := os.ReadFile(*chaosSchedule)
	if err != nil {
		t.Fatal(err)
	}
	schedule, err := testcluster.ParseSchedule(string(text))
	if err != nil {
		t.Fatal(err)
	}
	return schedule
}

// TestChaos injects faults while clients run a workload, and checks every guarantee. The same -seed
// gives the same schedules. A failing run prints the command that repeats it.
func TestChaos(t *testing.T) {
	testutil.Slow(t)
	profile := chaosProfileName()
	runs := withWorkloads(t, chaosRuns(t, profile))
	faults := faultsFromFlag(t)
	length := *chaosDuration
	switch {
	case length > 0:
	case profile == "quick":
		if testutil.RaceEnabled {
			runs = runs[:1]
		}
		for _, r := range runs {
			length += r.opts.Duration
		}
	case *whole && !testutil.RaceEnabled:
		length = 60 * time.Hour
	default:
		runs, length = shortRuns(runs)
	}
	seed := *chaosSeed
	if seed == 0 {
		seed = rand.Uint64N(1<<32) + 1
	}
	t.Logf("-profile %q -seed %d -duration %v", profile, seed, length)
	chance := rand.New(rand.NewPCG(seed, 0))
	total := newChaosTotal()
	campaign := func(t *testing.T, runs []chaosRun, left time.Duration) {
		for i := 0; left > 0; i++ {
			p := runs[i%len(runs)]
			if faults != nil {
				p.opts.Faults = faults
			}
			p.opts.Duration = min(p.opts.Duration, left)
			if p.opts.Schedule = scheduleFromFlag(t); len(p.opts.Schedule) > 0 {
				p.opts.Duration = max(p.opts.Duration, p.opts.Schedule[len(p.opts.Schedule)-1].At+time.Minute)
			}
			left -= p.opts.Duration
			if p.opts.Seed = seed; i > 0 {
				p.opts.Seed = chance.Uint64N(1<<32) + 1
			}
			t.Run(fmt.Sprintf("%s, seed %d", p.name, p.opts.Seed), func(t *testing.T) {
				t.Parallel()
				began := time.Now()
				r := testcluster.Chaos(t, p.opts)
				total.add(p, r, time.Since(began))
				if p.opts.IsMixed() && !t.Failed() {
					t.Log(r.Pairs())
				}
				if t.Failed() {
					t.Logf("to repeat this schedule: go test ./testcluster -run 'TestChaos$' -v -profile %q -duration %v -seed %d -faults %q",
						p.name, p.opts.Duration, p.opts.Seed, *chaosFaults)
				}
			})
		}
	}
	t.Run("runs", func(t *testing.T) {
		campaign(t, runs, length)
		if profile == "normal" && *chaosFaults+*chaosSchedule+*chaosWorkloads == "" {
			// These runs are additional and come last, so that they do not change the seeds of the others.
			extra := max(sharedStorageRun, (length / 20).Truncate(sharedStorageRun))
			campaign(t, chaosRuns(t, "shared-storage"), extra)
			campaign(t, chaosRuns(t, "limits"), max(limitsRun, (length/10).Truncate(limitsRun)))
		}
	})
	t.Log(total)
	if c := total.coverage; total.byWorkload["multi-lock"] >= 5*time.Hour && *chaosFaults == "" && *chaosSchedule == "" &&
		min(c.MultiLocks, c.Revocations, c.RejectedRenewals, c.Failovers, c.Snapshots) == 0 {
		t.Errorf("inconclusive runs: %v; want at least 1 of each", c)
	}
	if c := total.coverage; total.withLimits >= 5*time.Hour && *chaosFaults+*chaosSchedule == "" &&
		min(c.LimitChanges, c.LimitDuplicates, c.GrantsByLimitChange, c.GrantsAfterParking, c.ParkingsWithReservations) == 0 {
		t.Errorf("inconclusive runs: %v; want changes of limits, with duplicates, grants and parked multi-locks", c)
	}
	if f := total.features; total.byWorkload["mixed"] >= 50*time.Hour && *chaosSchedule == "" &&
		(f.Met != feature.Within(feature.All) || f.GrantsAtRaise == 0) {
		t.Error("inconclusive runs: want every pair of features to meet, and deferred grants while raising the feature level")
	}
	if c := total.lockHistory; c.Recorded == 0 && *chaosFaults+*chaosSchedule+*chaosProfile+*chaosWorkloads == "" {
		t.Errorf("inconclusive runs: %v; want at least 1 record", c)
	}
	if length >= 50*time.Hour && *chaosWorkloads == "" { // long enough for every fault to have had an effect
		for name, tally := range total.faults {
			if tally.Proven == 0 {
				t.Errorf("inconclusive runs: fault %s never had an effect", name)
			}
		}
	}
}

// copyNumber matches the suffix of a fault's copies, such as "clone-2", which exist only to be drawn more often.
var copyNumber = regexp.MustCompile(`-\d+$`)

func TestCampaignTotalCountsCopiesOfAFaultTogether(t *testing.T) {
	once := testcluster.Tally{Injected: 1, Proven: 1}
	total := newChaosTotal()
	total.add(chaosRun{}, testcluster.ChaosReport{
		Faults: map[string]testcluster.Tally{"clone": {}, "clone-2": once, "clone-8": once, "disk-full": {}},
	}, 0)
	want := map[string]testcluster.Tally{"clone": {Injected: 2, Proven: 2}, "disk-full": {}}
	if !maps.Equal(total.faults, want) {
		t.Errorf("the faults are %v, want %v", total.faults, want)
	}
}

// chaosTotal aggregates the reports of all runs.
type chaosTotal struct {
	mu             sync.Mutex
	runs           map[string]int
	took           map[string]time.Duration
	lasted         map[string]time.Duration
	longest        map[string]time.Duration // longest time without a grant
	byWorkload     map[string]time.Duration // virtual time; a run may count for several
	withLimits     time.Duration            // virtual time of the runs with Workload.Limits
	ops, answered  int
	holds          int
	violations     int
	coverage       oracle.Coverage
	lockHistory    lockhistory.Counts
	features       feature.Coverage // of the mixed runs
	faults         map[string]testcluster.Tally
	injected, done int
}

func newChaosTotal() *chaosTotal {
	return &chaosTotal{runs: map[string]int{}, took: map[string]time.Duration{}, lasted: map[string]time.Duration{}, longest: map[string]time.Duration{},
		byWorkload: map[string]time.Duration{}, faults: map[string]testcluster.Tally{}}
}

func (c *chaosTotal) add(run chaosRun, r testcluster.ChaosReport, took time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, name := range run.workloads() {
		c.byWorkload[name] += r.Elapsed
	}
	if run.opts.Workload.Limits {
		c.withLimits += r.Elapsed
	}
	profile := run.name
	c.runs[profile]++
	c.took[profile] += took
	c.lasted[profile] += r.Elapsed
	c.longest[profile] = max(c.longest[profile], r.Longest)
	c.ops += r.Ops
	c.answered += r.Answered
	c.holds += r.Holds
	c.coverage.Add(r.Coverage)
	c.lockHistory.Add(r.LockHistory())
	c.features.Met = c.features.Met.Union(r.Features().Met)
	c.features.GrantsAtRaise += r.Features().GrantsAtRaise
	c.violations += len(r.Violations)
	for name, tally := range r.Faults {
		name = copyNumber.ReplaceAllString(name, "")
		sum := c.faults[name]
		sum.Injected += tally.Injected
		sum.Proven += tally.Proven
		c.faults[name] = sum
		c.injected += tally.Injected
		c.done += tally.Proven
	}
}

func (c *chaosTotal) String() string {
	var b strings.Builder
	var lasted time.Duration
	for _, name := range slices.Sorted(maps.Keys(c.runs)) {
		lasted += c.lasted[name]
		fmt.Fprintf(&b, "\n%-23s %4d runs, %8.1f virtual hours, %6.2f s of real time per hour, at most %v without a grant",
			name, c.runs[name], c.lasted[name].Hours(), c.took[name].Seconds()/c.lasted[name].Hours(), c.longest[name].Round(time.Millisecond))
	}
	for _, name := range workloadNames {
		fmt.Fprintf(&b, "\nworkload %-14s %8.1f virtual hours", name, c.byWorkload[name].Hours())
	}
	fmt.Fprintf(&b, "\n%.1f virtual hours, %d calls, %d responses, %d lock handles, %d faults injected, %d with an effect, %d violations (%d CPUs)",
		lasted.Hours(), c.ops, c.answered, c.holds, c.injected, c.done, c.violations, runtime.GOMAXPROCS(0))
	fmt.Fprintf(&b, "\n%v\n%v", c.coverage, c.lockHistory)
	if all := feature.Within(feature.All); c.byWorkload["mixed"] > 0 {
		fmt.Fprintf(&b, "\n%d of %d pairs of features met; not covered: %v\n%d deferred grants were made while raising the feature level",
			c.features.Met.Len(), all.Len(), all.Without(c.features.Met), c.features.GrantsAtRaise)
	}
	for _, name := range slices.Sorted(maps.Keys(c.faults)) {
		fmt.Fprintf(&b, "\n  %-20s injected %6d times, %6d with an effect", name, c.faults[name].Injected, c.faults[name].Proven)
	}
	return b.String()
}
