//go:build linux

package main

import (
	"crypto/tls"
	"io"
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/semanode/sema/bench/overload/internal/busy"
)

// Busy clients, holders and the leader lookup work at nodes that request a client certificate.
func testMutualTLS(t *testing.T, b *bench, system string) {
	bed := startServed(t, b, setup{system: system, locks: 1, tls: true})
	cfg, err := bed.cluster.ClientFiles().Load()
	if err != nil {
		t.Fatal(err)
	}
	requested := false
	cfg.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		requested = true
		return &cfg.Certificates[0], nil
	}
	conn, err := tls.Dial("tcp", bed.target.Endpoints[0], cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if !requested {
		t.Error("the node did not request a client certificate")
	}
	if losses, err := bed.checkHolders(t.Context()); err != nil || losses.Any() {
		t.Errorf("got %+v, %v; want no loss", losses, err)
	}
	if l, err := bed.leadership(t.Context()); err != nil || l.term == 0 {
		t.Errorf("got %+v, %v; want a term", l, err)
	}
	if system == busy.GRPC {
		t.Run("scripts", func(t *testing.T) { testScripts(t, bed) })
	}
}

// The check of each other language finds the one lock that was taken from its holder.
func testScripts(t *testing.T, bed *testbed) {
	t.Chdir("..")
	bed.findInterpreters(t.Context())
	if len(bed.languages) == 0 {
		t.Skip("neither the Python nor the TypeScript holders can run")
	}
	if err := bed.startScripts(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, language := range bed.languages {
		if err := removeLock(t.Context(), bed, "holder/"+string(language)+"/1"); err != nil {
			t.Fatal(err)
		}
	}
	losses, err := bed.checkScripts(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, language := range bed.languages {
		if losses[language] != (busy.Losses{Gone: 1}) {
			t.Errorf("%s: got %+v, want one lock gone", language, losses[language])
		}
	}
}

// No server shares a CPU with a client, and the benchmark gets all CPUs back afterwards.
func testSeparateCores(t *testing.T, b *bench) {
	if runtime.NumCPU() < 2 {
		t.Skip("needs two cores")
	}
	all := cpusOf(t, os.Getpid())
	t.Cleanup(func() { // runs after the testbed has stopped
		if got := cpusOf(t, os.Getpid()); !slices.Equal(got, all) {
			t.Errorf("the benchmark has CPUs %v, want %v", got, all)
		}
	})
	bed := startServed(t, b, setup{system: busy.Gateway, cores: separateCores})
	half := len(all) / 2
	for _, s := range bed.servers() {
		if got := cpusOf(t, s.Pid()); !slices.Equal(got, all[:half]) {
			t.Errorf("%s has CPUs %v, want %v", s.name, got, all[:half])
		}
	}
	for _, p := range append([]*busy.Process{bed.holders.Process}, bed.load.Processes...) {
		if got := cpusOf(t, p.Pid()); !slices.Equal(got, all[half:]) {
			t.Errorf("a client process has CPUs %v, want %v", got, all[half:])
		}
	}
}

func cpusOf(t *testing.T, pid int) (cpus []int) {
	t.Helper()
	var set unix.CPUSet
	if err := unix.SchedGetaffinity(pid, &set); err != nil {
		t.Fatal(err)
	}
	for cpu := 0; len(cpus) < set.Count(); cpu++ {
		if set.IsSet(cpu) {
			cpus = append(cpus, cpu)
		}
	}
	return cpus
}

func TestFlagsSelectJumps(t *testing.T) {
	for args, want := range map[string]string{
		"-cases sweep": "",
		"-cases jump -systems gateway,etcd -runs 2":         "jump-etcd-run1 jump-etcd-tls-run1",
		"-cases jump -systems grpc -grpc-tls-runs 5":        "jump-grpc-run1 jump-grpc-tls-run5",
		"-cases jump,jump-kill -systems http -tls mutual":   "jump-http-tls-run1 jump-kill-grpc-tls-run1",
		"-cases jump-kill -tls plain -runs 3 -cores shared": "jump-kill-grpc-run3",
	} {
		o, err := parse(strings.Fields(args), io.Discard)
		var lastRuns []string
		for _, j := range o.jumps() {
			lastRuns = append(lastRuns, j.runName(j.Planned))
		}
		if got := strings.Join(lastRuns, " "); err != nil || got != want {
			t.Errorf("%s: got %q, %v; want %q", args, got, err, want)
		}
	}
}

func TestOnlyJumpsUseSeparateCoresByDefault(t *testing.T) {
	if runtime.NumCPU() < 2 {
		t.Skip("needs two cores")
	}
	for args, want := range map[string][2]string{
		"-out=":           {sharedCores, separateCores},
		"-cores shared":   {sharedCores, sharedCores},
		"-cores separate": {separateCores, separateCores},
	} {
		o, err := parse(strings.Fields(args), io.Discard)
		if got := [2]string{o.Cores, o.JumpCores}; err != nil || got != want {
			t.Errorf("%s: got %v, %v; want %v", args, got, err, want)
		}
	}
}

func TestPageStatesMissedJumpGoalsAsLimits(t *testing.T) {
	for name, test := range map[string]struct {
		jump   jump
		second jumpRun
		missed string
	}{
		"quiet":      {},
		"election":   {second: jumpRun{Elections: 2}, missed: "can unseat the leader (an election in 1 of 2 runs)."},
		"Go loss":    {second: jumpRun{Losses: busy.Losses{Reported: 1}}, missed: "a lost lock in 1 of 2 runs"},
		"failed run": {jump: jump{Planned: 3}, missed: "did not finish"},
		"etcd":       {jump: jump{System: busy.Etcd}, second: jumpRun{Elections: 1}},
		"kill":       {jump: jump{Kill: true}, second: jumpRun{Elections: 1}},
		"Python loss": {
			second: jumpRun{ScriptLosses: map[busy.Language]busy.Losses{busy.Python: {Gone: 1}}},
			missed: "a lost lock in 1 of 2 runs",
		},
	} {
		test.jump.Runs = []jumpRun{{}, test.second}
		text, err := results{Jumps: []jump{test.jump}}.markdown("page")
		if err != nil {
			t.Fatal(err)
		}
		page := string(text)
		wantList := test.missed != ""
		if strings.Contains(page, "## Limits") != wantList || !strings.Contains(page, test.missed) {
			t.Errorf("%s: want %q among the limits:\n%s", name, test.missed, page)
		}
	}
}

func TestPageDescribesCoresAndSkippedHolders(t *testing.T) {
	r := results{
		Settings:     settings{Cores: sharedCores, JumpCores: separateCores},
		Interpreters: []interpreter{{Language: busy.TypeScript}},
		Jumps:        []jump{{Runs: []jumpRun{{}}}},
	}
	page, err := r.markdown("page")
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{"In the jumps, the servers are pinned", "other measurements, the clients share",
		"The TypeScript holders were skipped"} {
		if !strings.Contains(string(page), text) {
			t.Errorf("the page does not contain %q:\n%s", text, page)
		}
	}
}

func TestJumpTableShowsRunsOnlyIfRepeated(t *testing.T) {
	for _, test := range []struct {
		runs []jumpRun
		row  string
	}{
		{[]jumpRun{{}}, "| etcd | 0 | 0 | 0 | – |"},
		{[]jumpRun{{}, {Losses: busy.Losses{Gone: 1}}}, "| etcd | 2 | 0 | 1 | 0 reported, 1 gone | – |"},
	} {
		text := results{Jumps: []jump{{System: busy.Etcd, Runs: test.runs}}}.jumpTable().markdown()
		if !strings.Contains(text, test.row) {
			t.Errorf("the table does not contain %q:\n%s", test.row, text)
		}
		repeated := len(test.runs) > 1
		for _, word := range []string{"runs", "median"} {
			if got := strings.Contains(text, word); got != repeated {
				t.Errorf("the table contains %q: got %v, want %v:\n%s", word, got, repeated, text)
			}
		}
	}
}

func TestPageStatesWhetherJumpsWereRepeated(t *testing.T) {
	for runs, want := range map[int]string{1: "Each row is one run.", 2: "totals of all runs"} {
		page, err := results{Jumps: []jump{{Runs: make([]jumpRun, runs)}}}.markdown("page")
		if err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(string(page), want) {
			t.Errorf("the page does not contain %q:\n%s", want, page)
		}
	}
}

func TestMedianCountsUnservedRunsAsSlowest(t *testing.T) {
	served := func(d time.Duration) jumpRun { return jumpRun{Point: point{Settled: &d}} }
	for want, runs := range map[string][]jumpRun{
		"3.0 s":       {served(3 * time.Second), {}, served(time.Second)},
		"not reached": {{}, served(time.Second), {}},
	} {
		if got := seconds(jump{Runs: runs}.medianSettled()); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestCountWarningsGroupsRepeatedMessages(t *testing.T) {
	got := countWarnings(`10:00:01 [WARN]  slow: took=1.5s
10:00:02 [INFO]  ready
10:00:03 [WARN]  slow: took=900ms
{"level":"error","msg":"failed"}
`)
	want := `     2 × 10:00:01 [WARN]  slow: took=1.5s
     1 × {"level":"error","msg":"failed"}
`
	if got != want {
		t.Errorf("got:\n%swant:\n%s", got, want)
	}
}
