package testcluster

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/semanode/sema/internal/testutil"
)

// faultRecorder tracks which faults are active on which machine.
type faultRecorder struct {
	t  *testing.T
	mu sync.Mutex
	on map[string]string // name of the active fault, by machine
}

// fault returns a fault that has no effect, and fails the test if it overlaps another on the same
// machine.
func (w *faultRecorder) fault(name string, on Target) Fault {
	return Fault{Name: name, On: on, Inject: func(_ *Cluster, machine string, _ *rand.Rand) Injury {
		w.mu.Lock()
		defer w.mu.Unlock()
		for other, by := range w.on {
			if other == machine || other == allNodes || machine == allNodes {
				w.t.Errorf("%s was injected on %s while %s was active on %s", name, machine, by, other)
			}
		}
		w.on[machine] = name
		return Injury{Undo: func() error {
			w.mu.Lock()
			defer w.mu.Unlock()
			delete(w.on, machine)
			return nil
		}}
	}}
}

func (w *faultRecorder) open() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.on)
}

// runSchedule runs a schedule on a cluster in virtual time, until it ends or stop has elapsed.
func runSchedule(t *testing.T, schedule string, stop time.Duration, faults func(w *faultRecorder) []Fault, then func(n *nemesis, took time.Duration)) {
	t.Helper()
	steps, err := ParseSchedule(schedule)
	if err != nil {
		t.Fatal(err)
	}
	Run(t, Options{ElectionTimeout: 2 * time.Second}, func(t *testing.T, c *Cluster) {
		c.Leader()
		c.Client()
		c.Client()
		w := &faultRecorder{t: t, on: map[string]string{}}
		n := newNemesis(c, faults(w), 1, func(string) {})
		if err := checkFaults(faults(w), steps); err != nil {
			t.Fatal(err)
		}
		over := make(chan struct{})
		timer := time.AfterFunc(stop, func() { close(over) })
		defer timer.Stop()
		began := time.Now()
		n.run(steps, over)
		took := time.Since(began)
		if w.open() > 0 {
			t.Errorf("not undone: %v", w.on)
		}
		then(n, took)
	})
}

func TestNemesisRunsSchedules(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	plain := func(w *faultRecorder) []Fault {
		return []Fault{w.fault("cut", OnNode), w.fault("slow", OnNode), w.fault("outage", OnCluster), w.fault("drop", OnClient)}
	}
	for _, c := range []struct {
		name     string
		schedule string
		stop     time.Duration
		want     string        // tallies
		took     time.Duration // time until all faults were undone
		errs     int
	}{
		{name: "nothing", want: "", took: 0},
		{name: "one after the other", schedule: "1s n1 cut 2s\n4s n1 slow 2s\n7s all outage 1s", want: "cut 1 slow 1 outage 1", took: 8 * time.Second},
		{name: "on different machines at once", schedule: "1s n1 cut 5s\n2s n2 cut 5s\n3s c1 drop 5s", want: "cut 2 drop 1", took: 8 * time.Second},
		{name: "never two on one machine", schedule: "1s n1 cut 5s\n2s n1 slow 1s\n3s n1 cut 1s", want: "cut 1/1 slow 0/1", took: 6 * time.Second},
		{name: "a cluster fault excludes all others", schedule: "1s all outage 5s\n2s n1 cut 1s\n3s c1 drop 1s\n7s n1 cut 1s", want: "outage 1 cut 1/1 drop 0/1", took: 8 * time.Second},
		{name: "a cluster fault is skipped while another is active", schedule: "1s c2 drop 5s\n2s all outage 1s", want: "drop 1 outage 0/1", took: 6 * time.Second},
		{name: "roles", schedule: "1s leader cut 1s\n3s follower cut 1s\n5s node cut 1s\n7s client drop 1s", want: "cut 3 drop 1", took: 8 * time.Second},
		{name: "stopping undoes active faults and skips the rest", schedule: "1s n1 cut 1h\n2s n2 slow 1h\n20s n3 cut 1s", stop: 10 * time.Second, want: "cut 1 slow 1", took: 10 * time.Second},
		{name: "unknown machines", schedule: "1s n9 cut 1s\n2s c9 drop 1s\n3s c1 cut 1s", want: "cut 0/2 drop 0/1", took: 3 * time.Second, errs: 3},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			if c.stop == 0 {
				c.stop = time.Hour
			}
			runSchedule(t, c.schedule, c.stop, plain, func(n *nemesis, took time.Duration) {
				if got := formatTallies(n, c.want); got != c.want {
					t.Errorf("tallies: %s, want %s", got, c.want)
				}
				if len(n.errs) != c.errs {
					t.Errorf("errors: %v", n.errs)
				}
				if took != c.took {
					t.Errorf("the schedule took %v, want %v", took, c.took)
				}
			})
		})
	}
}

// formatTallies formats the tallies of the faults named in like, as "name injected" or "name
// injected/skipped".
func formatTallies(n *nemesis, like string) string {
	var parts []string
	for i, word := range strings.Fields(like) {
		if i%2 == 1 {
			continue
		}
		text := fmt.Sprintf("%s %d", word, n.tallies[word].Injected)
		if passed := n.tallies[word].Passed; passed > 0 {
			text += fmt.Sprintf("/%d", passed)
		}
		parts = append(parts, text)
	}
	return strings.Join(parts, " ")
}

// Steps whose fault does not apply at that time are skipped and counted.
func TestNemesisCountsFaultsThatDoNotApply(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	t.Parallel()
	never := Fault{Name: "never", Applies: func(*Cluster, string) bool { return false }, Inject: func(*Cluster, string, *rand.Rand) Injury {
		t.Error("the fault was injected although it does not apply")
		return Injury{}
	}}
	kill, err := FaultNamed("kill")
	if err != nil {
		t.Fatal(err)
	}
	faults := func(*faultRecorder) []Fault { return []Fault{never, kill} }
	runSchedule(t, "1s n1 never 1s\n2s n1 kill 5s\n3s n2 kill 5s\n4s n1 kill 5s\n20s n2 kill 5s", time.Hour, faults, func(n *nemesis, _ time.Duration) {
		if got, want := formatTallies(n, "never 0 kill 0"), "never 0/1 kill 2/2"; got != want {
			t.Errorf("tallies: %s, want %s", got, want)
		}
		if n.tallies["kill"].Proven != 2 || n.tallies["never"].Proven != 0 {
			t.Errorf("proven: kill %d, never %d", n.tallies["kill"].Proven, n.tallies["never"].Proven)
		}
	})
}

// An error from Undo is reported, and a fault without a visible effect does not count as proven.
func TestNemesisReportsErrors(t *testing.T) {
	t.Parallel()
	injury := func(i Injury) func(*Cluster, string, *rand.Rand) Injury {
		return func(*Cluster, string, *rand.Rand) Injury { return i }
	}
	faults := func(*faultRecorder) []Fault {
		return []Fault{
			{Name: "permanent", Inject: injury(Injury{Undo: func() error { return errors.New("undo failed") }, Proof: fixedProof("done")})},
			{Name: "idle", Inject: injury(Injury{Undo: undone, Proof: fixedProof("")})},
			{Name: "bare", Inject: injury(Injury{})},
		}
	}
	runSchedule(t, "1s n1 permanent 1s\n3s n1 idle 1s\n5s n1 bare 1s", time.Hour, faults, func(n *nemesis, _ time.Duration) {
		if len(n.errs) != 1 || n.errs[0].Error() != "undoing permanent on n1: undo failed" {
			t.Errorf("errors: %v", n.errs)
		}
		for name, want := range map[string]Tally{"permanent": {Injected: 1, Proven: 1}, "idle": {Injected: 1}, "bare": {Injected: 1}} {
			if got := *n.tallies[name]; got != want {
				t.Errorf("%s: %+v, want %+v", name, got, want)
			}
		}
	})
}

// Every node is running after a schedule, even one that its fault's Undo did not restart.
func TestNemesisLeavesEveryNodeRunning(t *testing.T) {
	t.Parallel()
	forgetful := Fault{Name: "forgetful", Inject: func(c *Cluster, on string, _ *rand.Rand) Injury {
		c.Kill(on)
		return Injury{}
	}}
	Run(t, Options{}, func(t *testing.T, c *Cluster) {
		n := newNemesis(c, []Fault{forgetful}, 1, func(string) {})
		n.run(Schedule{{At: time.Second, On: roleFollower, Fault: "forgetful"}, {At: 5 * time.Second, On: roleLeader, Fault: "forgetful"}}, nil)
		for _, id := range c.IDs() {
			if c.Node(id) == nil {
				t.Errorf("%s is not running", id)
			}
		}
	})
}

func TestNemesisRejectsInvalidSchedules(t *testing.T) {
	inject := func(*Cluster, string, *rand.Rand) Injury { return Injury{} }
	good := []Fault{{Name: "cut", Inject: inject}, {Name: "outage", On: OnCluster, Inject: inject}, {Name: "drop", On: OnClient, Inject: inject}}
	for _, c := range []struct {
		name     string
		schedule string
		faults   []Fault
		want     string // expected error; empty if the schedule is accepted
	}{
		{name: "a node by its name", schedule: "1s n1 cut 1s"},
		{name: "a client by its name", schedule: "1s c1 drop 1s"},
		{name: "roles", schedule: "1s leader cut 1s\n1s follower cut 1s\n1s node cut 1s\n1s client drop 1s\n1s all outage 1s"},
		{name: "an unknown fault", schedule: "1s n1 cut 1s\n12s leader flood 3s", want: `schedule: "12s leader flood 3s": unknown fault "flood"`},
		{name: "node fault on all", schedule: "1s all cut 1s", want: `cut cannot target "all": use one of leader, follower, node`},
		{name: "node fault on a client", schedule: "1s client cut 1s", want: `cut cannot target "client"`},
		{name: "client fault on the leader", schedule: "1s leader drop 1s", want: `drop cannot target "leader": use one of client`},
		{name: "cluster fault on one node", schedule: "1s n1 outage 1s", want: `outage cannot target "n1": use one of all`},
		{name: "duplicate name", faults: []Fault{{Name: "cut", Inject: inject}, {Name: "cut", Inject: inject}}, want: `duplicate fault name "cut"`},
		{name: "two words", faults: []Fault{{Name: "deep cut", Inject: inject}}, want: `fault "deep cut": Name must be one word`},
		{name: "no name", faults: []Fault{{Inject: inject}}, want: "Name must be one word"},
		{name: "no Inject function", faults: []Fault{{Name: "cut"}}, want: "fault cut: Inject is nil"},
		{name: "MinFor above MaxFor", faults: []Fault{{Name: "cut", Inject: inject, MinFor: time.Second}}, want: "fault cut: MinFor is 1s and MaxFor is 0s"},
	} {
		t.Run(c.name, func(t *testing.T) {
			steps, err := ParseSchedule(c.schedule)
			if err != nil {
				t.Fatal(err)
			}
			if c.faults == nil {
				c.faults = good
			}
			err = checkFaults(c.faults, steps)
			wrongError := err != nil && !strings.Contains(err.Error(), c.want)
			if (err != nil) != (c.want != "") || wrongError {
				t.Errorf("error %v, want %s", err, c.want)
			}
		})
	}
}
