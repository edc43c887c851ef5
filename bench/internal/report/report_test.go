package report_test

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema/bench/internal/host"
	"github.com/semanode/sema/bench/internal/report"
	"github.com/semanode/sema/bench/internal/workload"
	"github.com/semanode/sema/internal/testkit/load"
)

func run(text, column, setup string, round int, rate float64) report.Run {
	c, err := workload.ParseCase(text)
	if err != nil {
		panic(err)
	}
	return report.Run{Column: column, Setup: setup, Clients: c.Clients, Round: round,
		Result: load.Result{Mode: c.Mode, Workers: c.Workers, CyclesPerSecond: rate, P50Ms: 1000 / rate, P99Ms: 5000 / rate, MaxMs: 9000 / rate, Cycles: int64(rate)}}
}

// data returns two rounds of Sema and of a peer with two setups, of which the second is better with
// 64 workers.
func data() report.Data {
	poll := run("poll/shared/64", "Sema", "one", 1, 50_000)
	poll.Entries = 2
	poll.EntriesUnits = 200_000
	handoff := run("handoff/each/64", "Sema", "one", 1, 1000)
	handoff.Passed = 1
	readers := run("readers/each/64", "Sema", "one", 1, 900)
	readers.Writer = 0.1
	each := run("cycle/each/64", "Sema", "", 1, 8000)
	each.Cores = report.Cores{Load: 0.4, Leader: 0.8, Followers: 0.2}
	python := run("cycle/python-tasks/1000", "Sema", "", 1, 500)
	python.Cores.Load = 0.5
	return report.Data{
		Day:      "2031-01-02",
		Machine:  host.Facts{CPU: "Abacus", Cores: 2, MemoryGB: 4, Kernel: "Linux 7", FileSystem: "ext4", Go: "go1.99"},
		Before:   host.Sync{P50: 130 * time.Microsecond, P99: time.Millisecond},
		Settings: report.Settings{Duration: 5 * time.Second, Warmup: time.Second, Rounds: 2},
		Peers:    []report.About{{Name: "Sema", Version: "v9", Settings: "default"}},
		Runs: []report.Run{
			run("cycle/shared/1", "Sema", "one", 2, 300), run("cycle/shared/1", "Sema", "one", 1, 400), // the order of rounds must not matter
			run("cycle/shared/1", "etcd", "plain", 1, 200), run("cycle/shared/1", "etcd", "plain", 2, 100),
			run("cycle/shared/64", "Sema", "one", 1, 12_000), run("cycle/shared/64", "Sema", "one", 2, 10_000),
			run("cycle/shared/64", "etcd", "plain", 1, 3000), run("cycle/shared/64", "etcd", "plain", 2, 3000),
			run("cycle/shared/64", "etcd", "tuned", 1, 4000), run("cycle/shared/64", "etcd", "tuned", 2, 4000),
			handoff, run("handoff/each/64", "etcd", "plain", 1, 250), poll,
			run("permits/each/64", "Sema", "one", 1, 8000), run("permits/each/64", "Redis", "plain", 1, 2000),
			readers, run("readers/each/64", "Redis", "plain", 1, 1800),
			run("cycle/processes/64", "Sema", "", 1, 3000), run("cycle/processes/64", "etcd, txn", "", 1, 1000),
			python, run("cycle/python-tasks/1000", "Redis", "", 1, 2000),
			run("cycle/redsync/64", "Sema", "", 1, 5000), run("cycle/redsync/64", "Redis", "", 1, 10_000),
			run("cycle/http/64", "Sema", "", 1, 6000), run("cycle/http/64", "etcd, txn", "", 1, 1000),
			run("cycle/http-follower/64", "Sema", "", 1, 4500), run("cycle/http-follower/64", "etcd, txn", "", 1, 900),
			each, run("cycle/each/64", "etcd, txn", "", 1, 2000), run("cycle/each/64", "Redis", "", 1, 20_000),
			run("cycle/each/64", report.Baseline, "", 1, 4000), run("cycle/tls/64", "Sema", "", 1, 5000),
		},
		Idle: []report.IdleUsage{{Column: "Sema", Clients: 1000, Empty: []int64{1e6, 1e6, 1e6}, Nodes: []int64{41e6, 6e6, 6e6},
			Sockets: []int64{1000, 5, 5}, Holders: []int64{30e6, 40e6}}},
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
		{d.Processes(), "| etcd, txn | 1,000 | 3.00× | 1.00 / 5.00 |"},
		{d.Shared(), "| 64 | Sema | 11,000 (10,000 to 12,000) | – | 0.0917 / 0.458 |"},
		{d.Shared(), "|  | etcd | 150 (100 to 200) | 2.50× (2.00 to 3.00) | 7.50 / 37.5 |"}, // computed per round
		{d.Shared(), "|  | etcd | 4,000 | 2.75× (2.50 to 3.00) | 0.250 / 1.25 |"},           // the better setup
		{d.Handoff(), "| Sema | 1,000 | – | 100 | 1.00 / 5.00 / 9.00 |"},
		{d.Permits(), "| Redis | 2,000 | 4.00× | 0.500 / 2.50 |"},
		{d.Readers(), "| Sema | 900 | – | 90.0 |"},
		{d.Gateway(), "| Redis | 10,000 | 0.500× | 0.100 / 0.500 |"},
		{d.OverHTTP(), "| follower | Sema | 4,500 | – | 0.222 / 1.11 |"},
		{d.Python(), "| 1,000 tasks | 500 | 2,000 | 0.250× | 1,000 / – |"},
		{d.Failover(), "| Sema | 1.00 (0.900 to 1.20) | – | 0.0200 | – |"},
		{d.Failover(), "| etcd | 2.00 | 0.500× | – | – |"},
		{d.Details(), "| cycle/each/64 | Sema | 8,000 | – | 0.125 / 0.625 | 50.0 | 100 | 25.0 | 0.800 | – |"},
		{d.Details(), "| cycle/shared/64 | etcd (plain) | 3,000 | 3.67× (3.33 to 4.00) | 0.333 / 1.67 | – | – | – | – | – |"},
		{d.Details(), "| poll/shared/64 | Sema (one) | 50,000 | – | 0.0200 / 0.100 | – | – | – | – | 0.0100 log entries per 1,000 |"},
		{d.Details(), "| readers/each/64 | Sema (one) | 900 | – | 1.11 / 5.56 | – | – | – | – | 90.0 writer grants/s |"},
		{d.IdleClients(), "| RSS per client in the cluster and in the client, kB | 50.0, 70.0 |"},
		{d.Systems(), "| Sema | v9 | default |"},
		{d.Host(), "2 cores (Abacus), 4 GB, Linux 7 and ext4, where `fdatasync` takes 0.130 ms"},
	}
	for _, tt := range tests {
		wantLine(t, tt.text, tt.line)
	}
}

func TestJavaTables(t *testing.T) {
	d := report.Data{
		Runs: []report.Run{
			run("cycle/java/64", "Sema", "", 1, 8000), run("cycle/java/64", "ZooKeeper", "", 1, 2000), run("cycle/java/64", "Redis", "", 1, 7000),
			run("cycle/java/1", "Sema", "", 1, 500), run("cycle/java/1", "Redis", "", 1, 1000),
			run("handoff/java/16", "Redis", "", 1, 900),
		},
		Capacity: &report.JavaCapacity{Locks: 10_000, TTL: 10 * time.Second, Duration: 30 * time.Second, Waiters: 5000, SocketsBefore: 2, Sockets: 2},
	}
	wantLine(t, d.Java(), "| 64, a lock each | Sema | 8,000 | – | – |")
	wantLine(t, d.Java(), "|  | Curator | 2,000 | 4.00× | – |")
	wantLine(t, d.Java(), "|  | Redisson | 7,000 | 1.14× | – |")
	wantLine(t, d.Java(), "|  | Redisson | 1,000 | 0.500× | – |")
	wantLine(t, d.Java(), "| 16, one lock | Redisson | 900 | – | – |") // Sema's measurement failed
	wantLine(t, d.JavaLimits(), "| holds 10,000 locks with a TTL of 10s for 30s | 0 lost |")
	wantLine(t, d.JavaLimits(), "| queues 5,000 virtual threads | 2 open sockets before, 2 after |")

	d.Capacity.Lost = 1
	d.Capacity.Sockets = 3
	wantLine(t, d.JavaLimits(), "| holds 10,000 locks with a TTL of 10s for 30s | 1 lost |")
	wantLine(t, d.JavaLimits(), "| queues 5,000 virtual threads | 2 open sockets before, 3 after |")
}

func TestLatencyTable(t *testing.T) {
	l := report.Latency{
		Peers: []report.About{{Name: "Sema"}, {Name: "etcd"}},
		Environments: []report.Environment{{RoundTrip: time.Millisecond, Sync: 4 * time.Millisecond, Rates: []int{20, 200},
			Runs: []report.LatencyRun{
				{Column: "Sema", Rate: 200, P50Ms: 7, P99Ms: 10},
				{Column: "Sema", Rate: 200, P50Ms: 9, P99Ms: 10},
				{Column: "etcd", Rate: 200, P50Ms: 12, P99Ms: 20},
			}}},
	}
	wantLine(t, l.Table(), "| 1 | 4 | 6 | 20 | Sema | – | – |")
	wantLine(t, l.Table(), "| 1 | 4 | 6 | 200 | Sema | 8.00 (7.00 to 9.00) | 10.0 |")
	wantLine(t, l.Table(), "|  |  |  |  | etcd | 12.0 | 20.0 |")
}

func TestHandoffTable(t *testing.T) {
	l := report.Latency{
		Peers: []report.About{{Name: "Sema"}, {Name: "etcd"}},
		Environments: []report.Environment{
			{RoundTrip: time.Millisecond, Sync: 4 * time.Millisecond, Contenders: 8, Work: []time.Duration{0, 4 * time.Millisecond}, Handoffs: []report.HandoffRun{
				{Column: "Sema", PerSecond: 100},
				{Column: "etcd", PerSecond: 45},
				{Column: "Sema", PerSecond: 110},
				{Column: "Sema", Work: 4 * time.Millisecond, PerSecond: 80},
			}},
			{RoundTrip: 30 * time.Millisecond},
		},
	}
	got := l.HandoffTable()
	wantLine(t, got, "| 1 | 4 | 8 | 0 | 167 | Sema | 105 (100 to 110) |")
	wantLine(t, got, "|  |  |  |  |  | etcd | 45.0 |")
	wantLine(t, got, "| 1 | 4 | 8 | 4 | 100 | Sema | 80.0 |")
	if strings.Contains(got, "| 30 |") {
		t.Errorf("the table has a row for an environment without contenders:\n%s", got)
	}
}

func TestLatencyDetectsBusyMachine(t *testing.T) {
	for want, background := range map[bool][]float64{false: {0, 0.02, 1}, true: {0, 0.5, 1}} {
		l := report.Latency{Environments: []report.Environment{{Background: background}}}
		if got := l.Noisy(); got != want {
			t.Errorf("Noisy = %v for %v", got, background)
		}
	}
}

func TestRollingFailover(t *testing.T) {
	d := report.Data{Rolling: &report.RollingKills{}}
	for i := 200; i > 0; i-- {
		d.Rolling.Seconds = append(d.Rolling.Seconds, float64(2*i))
	}
	wantLine(t, d.RollingFailover(), "| 200 | 201 | 396 | 400 |")
}

// Missing measurements are not shown as zeros.
func TestNothingMeasured(t *testing.T) {
	var d report.Data
	for _, text := range []string{d.Processes(), d.Shared(), d.IdleClients(), d.Handoff(), d.OverHTTP(), d.Gateway(), d.Permits(), d.Python(), d.TypeScript(), d.Java(), d.JavaLimits(), d.Failover(), d.RollingFailover(), d.Details()} {
		if text != "Not measured.\n" {
			t.Errorf("got %q", text)
		}
	}
}

func TestWarnings(t *testing.T) {
	d := data()
	if got := d.Warnings(); got != "" {
		t.Errorf("Warnings = %q, want none", got)
	}
	d.Machine.FileSystem = "tmpfs"
	d.Absent = []string{"redis-server: not installed"}
	d.Failures = []string{"poll of etcd: it\nended"}
	d.Runs[0].Errors = 7
	d.Runs[0].ErrorTexts = []string{"too late"}
	for _, line := range []string{
		"- The data was in memory (tmpfs), so writes were not durable and the results are invalid.",
		"- Skipped: redis-server: not installed.",
		"- Failed: poll of etcd: it ended",
		"- cycle/shared/1, Sema (one), round 2: 7 of 307 failed: too late",
	} {
		wantLine(t, d.Warnings(), line)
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
