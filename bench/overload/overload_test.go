//go:build linux

package main

import (
	"bytes"
	"context"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/semanode/sema/bench/overload/internal/busy"
	"github.com/semanode/sema/client"
)

// TestMain lets the test binary act as the benchmark's child processes.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && (os.Args[1] == "peer" || os.Args[1] == busy.Command) {
		main()
		return
	}
	os.Exit(m.Run())
}

// TestWithClusters runs the tests that need real nodes. They share one build of semanode, and assert no speed.
func TestWithClusters(t *testing.T) {
	if testing.Short() {
		t.Skip("builds and starts clusters of three nodes")
	}
	o, err := parse([]string{"-processes", "2", "-ttl", "1h", "-outage", "100ms"}, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	b := newBench(o, t.TempDir(), t.Output())
	if _, err := b.sema.Find(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, system := range allSystems {
		t.Run(system, func(t *testing.T) { testClients(t, b, system) })
	}
	for _, system := range []string{busy.GRPC, busy.HTTP, busy.Etcd} {
		t.Run(system+" with TLS", func(t *testing.T) { testMutualTLS(t, b, system) })
	}
	t.Run("separate cores", func(t *testing.T) { testSeparateCores(t, b) })
	t.Run("majority", func(t *testing.T) { testGrantFollowsRestart(t, b) })
	t.Run("command", func(t *testing.T) { testCommand(t, filepath.Join(b.scratch, "semanode")) })
}

// startServed starts a testbed, and waits until each of its three busy clients has completed a cycle.
func startServed(t *testing.T, b *bench, s setup) *testbed {
	t.Helper()
	bed, err := b.start(t.Context(), s)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := bed.stop(); err != nil {
			t.Error(err)
		}
	})
	bed.load.GrowTo(3)
	await(t, bed, "a cycle of every client", func(tl *timeline) bool { return tl.allServed(0) != nil })
	return bed
}

// await collects records until they meet a condition.
func await(t *testing.T, bed *testbed, what string, condition func(*timeline) bool) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	for tl := new(timeline); ; {
		if err := bed.collect(tl); err != nil {
			t.Fatal(err)
		}
		if condition(tl) {
			return
		}
		if busy.Sleep(ctx, 20*time.Millisecond) != nil {
			t.Fatalf("timed out waiting for %s; errors: %v", what, tl.errors)
		}
	}
}

// Busy clients complete cycles, and the final check finds the one lock of three that was taken from its holder.
func testClients(t *testing.T, b *bench, system string) {
	bed := startServed(t, b, setup{system: system, locks: 3})
	if err := removeLock(t.Context(), bed, "holder/1"); err != nil {
		t.Fatal(err)
	}
	losses, err := bed.checkHolders(t.Context())
	if err != nil || *losses != (busy.Losses{Gone: 1}) {
		t.Errorf("got %+v, %v; want one lock gone", losses, err)
	}
}

func removeLock(ctx context.Context, bed *testbed, name string) error {
	if bed.system == busy.Etcd {
		c, err := clientv3.New(clientv3.Config{Endpoints: bed.cluster.Endpoints(), Logger: zap.NewNop()})
		if err != nil {
			return err
		}
		defer c.Close()
		for { // etcd's client does not retry writes after a leader change
			if _, err := c.Delete(ctx, name); err == nil || busy.Sleep(ctx, 100*time.Millisecond) != nil {
				return err
			}
		}
	}
	cfg := client.Config{Endpoints: bed.cluster.Endpoints()}
	if bed.tls {
		var err error
		if cfg.TLS, err = bed.cluster.ClientFiles().Load(); err != nil {
			return err
		}
	}
	c, err := client.New(cfg)
	if err != nil {
		return err
	}
	defer c.Close()
	info, err := c.Get(ctx, name)
	if err == nil {
		_, err = c.ForceRelease(ctx, name, info.Token)
	}
	return err
}

// Without a majority, no grant counts as new until the nodes are restarted.
func testGrantFollowsRestart(t *testing.T, b *bench) {
	bed := startServed(t, b, setup{system: busy.GRPC})
	injected, restored, err := bed.inject(t.Context(), majorityCase)
	if err != nil {
		t.Fatal(err)
	}
	await(t, bed, "a new grant", func(tl *timeline) bool {
		first, ok := tl.firstGrant(injected)
		if ok && first < restored {
			t.Errorf("the first new grant came %v before the restart", restored-first)
		}
		return ok
	})
}

// The command writes its page, and -render reproduces it.
func testCommand(t *testing.T, semanode string) {
	dir := t.TempDir()
	out := filepath.Join(t.TempDir(), "page.md")
	args := append(strings.Fields("-cases sweep,jump-kill,kill -tls mutual -jump-clients 3 -kill-after 0s -script-locks 0 "+
		"-systems grpc -clients 1,3 -recovery-clients 3 -holders 2 -ttl 1h -processes 1 "+
		"-settle 0s -warmup 0s -duration 100ms -observe 100ms"), "-semanode", semanode, "-dir", dir, "-out", out)
	if err := run(t.Context(), args, io.Discard, t.Output()); err != nil {
		t.Fatal(err)
	}
	page, err := os.ReadFile(out)
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{"| Sema, gRPC | 3 |", "| Sema, gRPC | 0 |", "| SIGKILL of the leader |",
		"(page-p99.svg)", "--max-memory 2GiB", "| Sema, gRPC, mutual TLS, leader killed | 1 | 0 |"} {
		if !bytes.Contains(page, []byte(text)) {
			t.Errorf("the page does not contain %q:\n%s", text, page)
		}
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
	for _, suffix := range []string{".md", "-cycles.svg", "-p99.svg"} {
		if err := os.Remove(strings.TrimSuffix(out, ".md") + suffix); err != nil {
			t.Error(err)
		}
	}
	if err := run(t.Context(), []string{"-render", "-out", out}, io.Discard, io.Discard); err != nil {
		t.Fatal(err)
	}
	if again, err := os.ReadFile(out); err != nil || !bytes.Equal(again, page) {
		t.Errorf("-render wrote a different page (%v):\n%s", err, again)
	}
}

func TestParseRejectsInvalidFlags(t *testing.T) {
	for args, want := range map[string]string{
		"-cases sweep,pause":           `no case "pause"`,
		"-systems redis":               `no system "redis"`,
		"-clients 64,8":                "ascending",
		"-clients 64,":                 "not a number",
		"-tls on":                      "plain, mutual or both",
		"-cores 2":                     "separate or shared",
		"-runs 0":                      "-runs",
		"-cases jump -systems gateway": "no jump",
		"-duration 0s":                 "-duration",
		"-render -holders 1":           "-render",
		"-out /nowhere/page.md":        "-out",
		"-out= sweep":                  "unexpected",
	} {
		if _, err := parse(strings.Fields(args), io.Discard); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want an error that contains %q", args, err, want)
		}
	}
}

func TestPartialRunDoesNotReplacePage(t *testing.T) {
	t.Chdir("..")
	for args, want := range map[string]string{"": "reports/overload.md", "-clients 64": "", "-clients 64 -out a.md": "a.md"} {
		if o, err := parse(strings.Fields(args), io.Discard); err != nil || o.out != want {
			t.Errorf("%q: got %q, %v; want %q", args, o.out, err, want)
		}
	}
}

func TestGoals(t *testing.T) {
	for name, test := range map[string]struct {
		change func(*sweep, *recovery)
		missed string
	}{
		"all at their limits": {func(*sweep, *recovery) {}, ""},
		"low rate":            {func(s *sweep, _ *recovery) { s.Points[1].Rate-- }, "best rate"},
		"reported loss":       {func(s *sweep, _ *recovery) { s.Losses.Reported++ }, "lose no lock"},
		"unreported loss":     {func(s *sweep, _ *recovery) { s.Losses.Gone++ }, "lose no lock"},
		"unchecked lock":      {func(s *sweep, _ *recovery) { s.Losses.Unchecked++ }, "lose no lock"},
		"large follower":      {func(s *sweep, _ *recovery) { s.Points[1].PeakRSS[2]++ }, "GiB"},
		"unfinished sweep": {func(s *sweep, _ *recovery) {
			s.Points = nil
			s.Losses = nil
		}, "gRPC"},
		"slow recovery":  {func(_ *sweep, r *recovery) { *r.Recovered++ }, "SIGKILL"},
		"no recovery":    {func(_ *sweep, r *recovery) { r.Recovered = nil }, "SIGKILL"},
		"stalled before": {func(_ *sweep, r *recovery) { r.Before.Stalled++ }, "SIGKILL"},
		"slow before":    {func(_ *sweep, r *recovery) { r.Before.Rate-- }, "SIGKILL"},
	} {
		s := sweep{System: busy.GRPC, Losses: new(busy.Losses), Points: []point{{Rate: 1000}, {Rate: 600, PeakRSS: []int64{1, 1, 2 << 30}}}}
		r := recovery{Fault: killCase, Finished: true, Before: point{Clients: 100, Stalled: 10, Rate: 300}, Recovered: new(10 * time.Second)}
		test.change(&s, &r)
		goals := results{Settings: settings{Holders: 1}, Sweeps: []sweep{s}, Recoveries: []recovery{r}}.goals()
		missed := slices.DeleteFunc(goals, func(g goal) bool { return g.met })
		wrongGoal := len(missed) == 1 && !strings.Contains(missed[0].text, test.missed)
		if len(missed) != min(len(test.missed), 1) || wrongGoal {
			t.Errorf("%s: missed %v, want %q", name, missed, test.missed)
		}
	}
}
