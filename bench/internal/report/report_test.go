package report_test

import (
	"bytes"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema/bench/internal/host"
	"github.com/semanode/sema/bench/internal/report"
	"github.com/semanode/sema/bench/internal/workload"
	"github.com/semanode/sema/internal/load"
)

func run(mode load.Mode, workers int, column, setup string, round int, rate float64) report.Run {
	return report.Run{Column: column, Setup: setup, Round: round,
		Result: load.Result{Mode: mode, Workers: workers, CyclesPerSecond: rate, P50Ms: 1000 / rate, P99Ms: 5000 / rate, MaxMs: 9000 / rate, Cycles: int64(rate)}}
}

// data returns two rounds of Sema and of a peer with two setups, of which the second is better with
// 64 workers.
func data() report.Data {
	poll := run(load.Poll, 64, "Sema", "one", 1, 50_000)
	poll.Entries, poll.EntriesUnits = 2, 200_000
	handoff := run(load.Handoff, 64, "Sema", "one", 1, 1000)
	handoff.Passed = 1
	readers := run(workload.Readers, 64, "Sema", "one", 1, 900)
	readers.Writer = 0.1
	return report.Data{
		Day:     "2031-01-02",
		Machine: host.Facts{CPU: "Abacus", Cores: 2, MemoryGB: 4, Kernel: "Linux 7", FileSystem: "ext4", Go: "go1.99"},
		Before:  host.Sync{P50: 130 * time.Microsecond, P99: time.Millisecond},
		Settings: report.Settings{Duration: 5 * time.Second, Warmup: time.Second, Rounds: 2, Workers: []int{1, 64},
			Waiters: 64},
		Peers: []report.About{{Name: "Sema", Version: "v9", Settings: "default"}},
		Runs: []report.Run{
			run(load.Cycle, 1, "Sema", "one", 2, 300), run(load.Cycle, 1, "Sema", "one", 1, 400), // the order of rounds must not matter
			run(load.Cycle, 1, "etcd", "plain", 1, 200), run(load.Cycle, 1, "etcd", "plain", 2, 100),
			run(load.Cycle, 64, "Sema", "one", 1, 12_000), run(load.Cycle, 64, "Sema", "one", 2, 10_000),
			run(load.Cycle, 64, "etcd", "plain", 1, 3000), run(load.Cycle, 64, "etcd", "plain", 2, 3000),
			run(load.Cycle, 64, "etcd", "tuned", 1, 4000), run(load.Cycle, 64, "etcd", "tuned", 2, 4000),
			handoff, run(load.Handoff, 64, "etcd", "plain", 1, 250), poll,
			run(workload.Permits, 64, "Sema", "one", 1, 8000), run(workload.Permits, 64, "Redis", "plain", 1, 2000),
			readers, run(workload.Readers, 64, "Redis", "plain", 1, 1800),
			run(workload.HTTP, 64, "Sema", "HTTP", 1, 6000), run(workload.HTTP, 64, "etcd", "HTTP", 1, 1000),
		},
		Outages: []report.Outage{
			{Column: "Sema", Kind: report.Kill, Seconds: []float64{1.2, 0.9, 1}}, {Column: "Sema", Kind: report.Stop, Seconds: []float64{0.02}},
			{Column: "etcd", Kind: report.Kill, Seconds: []float64{2}},
		},
	}
}

func wantLine(t *testing.T, text, line string) {
	t.Helper()
	for got := range strings.Lines(text) {
		if strings.TrimSpace(got) == line {
			return
		}
	}
	t.Errorf("want the line\n%s\nin\n%s", line, text)
}

func TestTables(t *testing.T) {
	d := data()
	tests := []struct{ text, line string }{
		{d.CycleRatios(), "| Sema's rate relative to | 1 worker | 64 |"},
		{d.CycleRatios(), "| etcd | 2.50× (2.00 to 3.00) | 2.75× (2.50 to 3.00) |"}, // computed per round, with the better setup
		{d.Cycles(), "| Sema | 350 (300 to 400) | 11,000 (10,000 to 12,000) |"},
		{d.Cycles(), "| etcd | 150 (100 to 200) | 4,000 |"},
		{d.Latencies(), "| etcd | 7.50 / 37.5 | 0.250 / 1.25 |"},
		{d.OtherRatios(), "| etcd | 4.00× | – |"},
		{d.Handoff(), "| Sema | 1,000 | 100 | 1.00 / 5.00 / 9.00 |"},
		{d.Several(), "| Sema | 8,000 | – | 900 | – | 90.0 |"},
		{d.Several(), "| Redis | 2,000 | 4.00× | 1,800 | 0.500× | 0 |"},
		{d.Poll(), "| Sema | 50,000 | 0.0200 / 0.100 | 4.17× | 0.0100 (2.00 in 200,000) |"},
		{d.OverHTTP(), "| Sema | 6,000 | – | 0.167 / 0.833 | 0.500× |"},
		{d.OverHTTP(), "| etcd | 1,000 | 6.00× | 1.00 / 5.00 | 0.250× |"},
		{d.Failover(), "| Sema | 1.00 (0.900 to 1.20) | – | 0.0200 | – |"},
		{d.Failover(), "| etcd | 2.00 | 0.500× | – | – |"},
		{d.Setups(), "| etcd: tuned | – | 4,000 | – | – | – | – | – |"},
		{d.What(), "| Sema | v9 | default |"},
		{d.Where(), "| 4 kB write and fdatasync before the run, p50 / p99 | 0.130 / 1.00 ms |"},
	}
	for _, tt := range tests {
		wantLine(t, tt.text, tt.line)
	}
}

func TestRollingFailover(t *testing.T) {
	d := report.Data{Rolling: &report.RollingKills{Day: "2026-01-02", Version: "v9"}}
	for i := 200; i > 0; i-- {
		d.Rolling.Seconds = append(d.Rolling.Seconds, float64(2*i))
	}
	wantLine(t, d.RollingFailover(), "| 200 | 201 | 396 | 400 | v9 | 2026-01-02 |")
}

// Missing measurements are not shown as zeros.
func TestNothingMeasured(t *testing.T) {
	d := report.Data{Settings: report.Settings{Workers: []int{1}, Waiters: 64}}
	for _, text := range []string{d.CycleRatios(), d.OtherRatios(), d.Cycles(), d.Latencies(), d.Handoff(), d.OverHTTP(), d.Several(), d.Poll(), d.Failover(), d.RollingFailover(), d.Setups()} {
		if text != "Not measured.\n" {
			t.Errorf("got %q", text)
		}
	}
}

func TestWarnings(t *testing.T) {
	d := data()
	if got := d.Warnings(); got != "" {
		t.Errorf("all is well, and it says %q", got)
	}
	d.Machine.FileSystem = "tmpfs"
	d.Absent = []string{"redis-server: not installed"}
	d.Failures = []string{"poll of etcd: it\nended"}
	d.Runs[0].Errors, d.Runs[0].ErrorTexts = 7, []string{"too late"}
	for _, line := range []string{
		"- The data was in memory (tmpfs), so writes were not durable and the results are invalid.",
		"- Skipped: redis-server: not installed.",
		"- Failed: poll of etcd: it ended",
		"- cycle, 1 workers, Sema (one), round 2: 7 of 307 failed: too late",
	} {
		wantLine(t, d.Warnings(), line)
	}
}

func TestDocument(t *testing.T) {
	text, err := data().Document("# {{.Base}} of {{.Day}}\n{{.Cycles}}", "figures")
	if err != nil {
		t.Fatal(err)
	}
	wantLine(t, string(text), "# figures of 2031-01-02")
	wantLine(t, string(text), "| etcd | 150 (100 to 200) | 4,000 |")
	if _, err := data().Document("{{.Nonsense}}", ""); err == nil {
		t.Error("a figure that does not exist was left out in silence")
	}
}

func TestJSONComesBack(t *testing.T) {
	d := data()
	text, err := d.JSON()
	if err != nil {
		t.Fatal(err)
	}
	back, err := report.Decode(text)
	if err != nil || !reflect.DeepEqual(back, d) {
		t.Errorf("%v\n%+v\n%+v", err, back, d)
	}
	if _, err := report.Decode([]byte("{")); err == nil {
		t.Error("half a file was read")
	}
}

func TestCharts(t *testing.T) {
	for name, want := range map[string]string{"cycles": "Cycles per second", "p50": "Median time of a cycle"} {
		svg := data().Charts()[name].SVG()
		for _, text := range []string{want, ">Sema<", ">etcd<", ">64<"} {
			if !bytes.Contains(svg, []byte(text)) {
				t.Errorf("%s: %q is not in\n%s", name, text, svg)
			}
		}
	}
}
