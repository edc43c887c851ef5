package testcluster_test

import (
	"context"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/testcluster"
)

// Each fault has an effect when it is injected alone, and the cluster recovers when it is undone.
func TestFaultsTakeEffectAndAreUndone(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	// The default tier has one fault for each mechanism of the simulation.
	sample := []string{"isolate", "reorder", "kill", "pause-long", "clock-slewed", "disk-error", "lost-answers"}
	for _, f := range append(testcluster.Faults(), fault(t, "all-disks-stalled")) {
		t.Run(f.Name, func(t *testing.T) {
			if !slices.Contains(sample, f.Name) {
				testutil.Long(t)
			}
			t.Parallel()
			testcluster.Run(t, testcluster.Options{}, func(t *testing.T, c *testcluster.Cluster) {
				cl := c.Client()
				leader := c.Leader().ID()
				hold := acquired(t, cl, "held throughout")
				stop := load(t, cl)
				injury := c.Inject(f, target(f, cl, leader))
				<-time.After(max(f.MinFor, min(f.MaxFor, testutil.Scale(3*time.Second, 8*time.Second))))
				if err := injury.Undo(); err != nil {
					t.Errorf("Undo: %v", err)
				}
				proof := injury.Proof()
				if proof == "" {
					t.Error("the fault had no effect")
				}
				succeeded := stop()
				for _, id := range c.IDs() {
					if c.Node(id) == nil {
						t.Errorf("%s is not running after Undo", id)
					}
					expectService(t, c.ClientOf(id).Client)
				}
				stop = load(t, cl)
				<-time.After(2 * time.Second)
				if stop() == 0 {
					t.Error("no call succeeded within 2 s after Undo")
				}
				expectStillHeld(t, cl.Client, hold)
				if after := injury.Proof(); after != proof {
					t.Errorf("the proof changed after Undo, from %q to %q", proof, after)
				}
				t.Logf("%s; %d calls succeeded during the fault", proof, succeeded)
			})
		})
	}
}

func target(f testcluster.Fault, cl *testcluster.Client, node string) string {
	switch f.On {
	case testcluster.OnClient:
		return cl.Name
	case testcluster.OnCluster:
		return ""
	}
	return node
}

// load acquires and releases a lock in a loop until stop is called. stop returns the number of acquires
// that got a response.
func load(t *testing.T, cl *testcluster.Client) (stop func() int64) {
	t.Helper()
	var succeeded atomic.Int64
	var wg sync.WaitGroup
	over := make(chan struct{})
	wg.Go(func() {
		svc := cl.Fork()
		for {
			ctx, cancel := within(2 * time.Second)
			if _, err := svc.Acquire(ctx, "busy", "load", sema.MinTimeout); err == nil {
				succeeded.Add(1)
			}
			_ = svc.Release(ctx, "busy") // may fail during the fault
			cancel()
			select {
			case <-over:
				return
			case <-time.After(50 * time.Millisecond):
			}
		}
	})
	return func() int64 {
		close(over)
		wg.Wait()
		return succeeded.Load()
	}
}

func TestFaultsAreDescribed(t *testing.T) {
	names := map[string]bool{}
	for _, f := range testcluster.Faults() {
		switch {
		case names[f.Name]:
			t.Errorf("duplicate fault name %q", f.Name)
		case f.Name == "" || strings.ContainsAny(f.Name, " \t\n#"):
			t.Errorf("the name %q is not valid in a schedule", f.Name)
		case f.About == "" || strings.Contains(f.About, "\n"):
			t.Errorf("%s: About is %q, want one line", f.Name, f.About)
		case f.MinFor < 0 || f.MinFor > f.MaxFor:
			t.Errorf("%s: MinFor is %v and MaxFor is %v", f.Name, f.MinFor, f.MaxFor)
		}
		names[f.Name] = true
		same, err := testcluster.FaultNamed(f.Name)
		if err != nil || same.About != f.About {
			t.Errorf("FaultNamed(%q) returned About %q, error %v", f.Name, same.About, err)
		}
	}
	if _, err := testcluster.FaultNamed("flood"); err == nil || !strings.Contains(err.Error(), `"flood"`) {
		t.Errorf("unknown fault: got error %v", err)
	}
}

// A fault that disables a node applies only if a majority remains without that node.
func TestFaultsLeaveAMajority(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	disabling := []string{"kill", "power-cut", "host-vanishes", "power-cut-mid-write", "pause-short", "pause-long", "transfer", "disk-slow", "disk-stalled", "disk-full", "disk-error", "disk-lost"}
	for _, c := range []struct {
		name    string
		nodes   int
		disrupt func(t *testing.T, c *testcluster.Cluster)
		applies bool // whether those faults apply to n1
		onAll   bool
	}{
		{"all healthy", 3, func(*testing.T, *testcluster.Cluster) {}, true, true},
		{"one killed", 3, func(_ *testing.T, c *testcluster.Cluster) { c.Kill("n2") }, false, false},
		{"one paused", 3, func(_ *testing.T, c *testcluster.Cluster) { c.Pause("n2") }, false, false},
		{"one with a full disk", 3, injected("disk-full", "n2"), false, false},
		{"one with a stalled disk", 3, injected("disk-stalled", "n2"), false, false},
		{"one without its disk", 3, func(_ *testing.T, c *testcluster.Cluster) { c.LoseDisk("n2") }, false, false},
		{"target killed", 5, func(_ *testing.T, c *testcluster.Cluster) { c.Kill("n1") }, false, false},
		{"one killed of five", 5, func(_ *testing.T, c *testcluster.Cluster) { c.Kill("n2") }, true, false},
		{"two killed of five", 5, func(_ *testing.T, c *testcluster.Cluster) { c.Kill("n2"); c.Kill("n3") }, false, false},
		{"single node", 1, func(*testing.T, *testcluster.Cluster) {}, false, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			testcluster.Run(t, testcluster.Options{Nodes: c.nodes}, func(t *testing.T, cl *testcluster.Cluster) {
				cl.Leader()
				cl.Eventually("every node has joined", func() error {
					for _, id := range cl.IDs() {
						if cl.Node(id).Leader().ID == "" {
							return errNotYet
						}
					}
					return nil
				})
				c.disrupt(t, cl)
				for _, name := range disabling {
					if f := fault(t, name); f.Applies(cl, "n1") != c.applies {
						t.Errorf("%s applies to n1: %v, want %v", name, !c.applies, c.applies)
					}
				}
				if all := fault(t, "power-cut-all"); all.Applies(cl, "") != c.onAll {
					t.Errorf("power-cut-all applies: %v, want %v", !c.onAll, c.onAll)
				}
			})
		})
	}
}

func fault(t testing.TB, name string) testcluster.Fault {
	t.Helper()
	f, err := testcluster.FaultNamed(name)
	if err != nil {
		t.Fatal(err)
	}
	return f
}

// injected returns a function that injects a fault until the test ends.
func injected(name, on string) func(*testing.T, *testcluster.Cluster) {
	return func(t *testing.T, c *testcluster.Cluster) {
		injury := c.Inject(fault(t, name), on)
		t.Cleanup(func() {
			if err := injury.Undo(); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestInjectRejectsInapplicableFaults(t *testing.T) {
	testutil.Slow(t)
	for _, c := range []struct {
		name, fault, on string
		opts            testcluster.Options
		disrupt         func(*testcluster.Cluster)
		want            string
	}{
		{name: "would disable the majority", fault: "kill", on: "n1", disrupt: func(c *testcluster.Cluster) { c.Kill("n2") }, want: `fault kill cannot be applied to "n1" now`},
		{name: "chain with two nodes", fault: "chain", on: "n1", opts: testcluster.Options{Nodes: 2}, want: `fault chain cannot be applied to "n1" now`},
		{name: "mid-write power cut with real files", fault: "power-cut-mid-write", on: "n1", opts: testcluster.Options{OnDisk: true}, want: "cannot be applied"},
		{name: "unknown node", fault: "isolate", on: "n7", want: `unknown node "n7"; the nodes are [n1 n2 n3]`},
		{name: "node fault on a client", fault: "kill", on: "c1", want: `fault kill targets a node`},
		{name: "client fault on a node", fault: "late-copies", on: "n1", want: `fault late-copies targets a client: unknown client "n1"`},
	} {
		t.Run(c.name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				runInnerTest(t, func(tb testing.TB) {
					cl := testcluster.New(tb, c.opts)
					cl.Client()
					if c.disrupt != nil {
						c.disrupt(cl)
					}
					cl.Inject(fault(t, c.fault), c.on)
				}).expectFailure(t, c.want)
			})
		})
	}
}

// Users can add their own faults to a schedule. This one simulates an operator who makes a call.
func TestCustomFault(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	t.Parallel()
	var ended atomic.Int64
	purge := testcluster.Fault{
		Name: "purge", About: "an operator acquires a lock", On: testcluster.OnClient, MinFor: time.Second, MaxFor: time.Second,
		Inject: func(c *testcluster.Cluster, _ string, _ *rand.Rand) testcluster.Injury {
			var wg sync.WaitGroup
			ctx, stop := context.WithTimeout(context.Background(), 10*time.Second)
			wg.Go(func() {
				operator := c.Leader().Client()
				defer func() { _ = operator.Close() }()
				if _, err := operator.Acquire(ctx, "purged", "operator", sema.MinTimeout); err == nil {
					ended.Add(1)
				}
			})
			return testcluster.Injury{
				Undo: func() error { wg.Wait(); stop(); return nil },
				Proof: func() string {
					if ended.Load() > 0 {
						return "purged"
					}
					return ""
				},
			}
		},
	}
	schedule, err := testcluster.ParseSchedule("2s client purge 1s\n5s leader kill 5s\n15s c1 purge 1s")
	if err != nil {
		t.Fatal(err)
	}
	report := testcluster.Chaos(t, testcluster.ChaosOptions{
		Duration: 20 * time.Second, Schedule: schedule, Faults: []testcluster.Fault{purge, fault(t, "kill")}, NeedProof: true, MinOps: 10,
	})
	if tally := report.Faults["purge"]; tally.Injected != 2 || tally.Proven != 2 || ended.Load() != 2 {
		t.Errorf("purge: got %+v and %d calls, want 2 of each", tally, ended.Load())
	}
	if tally := report.Faults["kill"]; tally.Injected != 1 {
		t.Errorf("kill: %+v", tally)
	}
}
