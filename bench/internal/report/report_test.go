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
	poll.Entries, poll.EntriesUnits = 2, 200_000
	handoff := run("handoff/shared/64", "Sema", "one", 1, 1000)
	handoff.Passed = 1
	readers := run("readers/each/64", "Sema", "one", 1, 900)
	readers.Writer = 0.1
	each := run("cycle/each/64", "Sema", "", 1, 8000)
	each.Cores = report.Cores{Load: 0.4, Leader: 0.8, Followers: 0.2}
	return report.Data{
		Day:     "2031-01-02",
		Machine: host.Facts{CPU: "Abacus", Cores: 2, MemoryGB: 4, Kernel: "Linux 7", FileSystem: "ext4", Go: "go1.99"},
		Before:  host.Sync{P50: 130 * time.Microsecond, P99: time.Millisecond},
		Settings: report.Settings{Duration: 5 * time.Second, Warmup: time.Second, Rounds: 2, Workers: []int{1, 64},
			Clients: []int{64}, Waiters: 64, Baseline: true},
		Peers: []report.About{{Name: "Sema", Version: "v9", Settings: "default"}},
		Runs: []report.Run{
			run("cycle/shared/1", "Sema", "one", 2, 300), run("cycle/shared/1", "Sema", "one", 1, 400), // the order of rounds must not matter
			run("cycle/shared/1", "etcd", "plain", 1, 200), run("cycle/shared/1", "etcd", "plain", 2, 100),
			run("cycle/shared/64", "Sema", "one", 1, 12_000), run("cycle/shared/64", "Sema", "one", 2, 10_000),
			run("cycle/shared/64", "etcd", "plain", 1, 3000), run("cycle/shared/64", "etcd", "plain", 2, 3000),
			run("cycle/shared/64", "etcd", "tuned", 1, 4000), run("cycle/shared/64", "etcd", "tuned", 2, 4000),
			handoff, run("handoff/shared/64", "etcd", "plain", 1, 250), poll,
			run("permits/each/64", "Sema", "one", 1, 8000), run("permits/each/64", "Redis", "plain", 1, 2000),
			readers, run("readers/each/64", "Redis", "plain", 1, 1800),
			run("transfers/shared/1", "Sema", "", 1, 900), run("transfers/shared/1", "Sema, nested", "", 1, 500),
			run("transfers/shared/1", report.Baseline+", nested", "", 1, 500),
			run("transfers-hot/shared/64", "Sema", "", 1, 2000), run("transfers-hot/shared/64", "etcd, nested", "", 1, 250),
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

func page() report.Page {
	p := report.Page{}
	p.Update(data(), report.Sections())
	return p
}

func TestUpdateReplacesWholeSections(t *testing.T) {
	p, later := page(), data()
	later.Day, later.Runs = "2031-02-03", []report.Run{run("cycle/each/64", "Sema", "", 1, 9000)}
	p.Update(later, []string{report.Clients})
	if got := p[report.Clients]; got.Day != later.Day || !reflect.DeepEqual(got.Runs, later.Runs) {
		t.Errorf("the updated section mixes runs: %+v", got)
	}
	if !reflect.DeepEqual(p[report.Headline], page()[report.Headline]) {
		t.Error("the update changed another section that shows the same case")
	}
}

func TestBaselineIsOnlyInHeadline(t *testing.T) {
	for name, section := range page() {
		if got := strings.Contains(section.Details(), report.Baseline); got != (name == report.Headline) {
			t.Errorf("section %s has the baseline: %v", name, got)
		}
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
		{d.CycleRatios(), "| Sema's ratio | 1 | 64 |"},
		{d.CycleRatios(), "| etcd | 2.50× (2.00 to 3.00) | 2.75× (2.50 to 3.00) |"}, // computed per round, with the better setup
		{d.Cycles(), "| Sema | 350 (300 to 400) | 11,000 (10,000 to 12,000) |"},
		{d.Cycles(), "| etcd | 150 (100 to 200) | 4,000 |"},
		{d.Latencies(), "| etcd | 7.50 / 37.5 | 0.250 / 1.25 |"},
		{d.Headline(), "| per worker | 8,000 | 2,000 | 4.00× | 20,000 | 0.400× |"},
		{d.Headline(), "| HTTP, follower | 4,500 | 900 | 5.00× | 20,000 | 0.225× |"},
		{d.Headline(), "| shared | 11,000 (10,000 to 12,000) | – | – | – | – |"}, // not compared with other clients
		{d.HeadlineRatios(), "| client per worker / etcd | 2.00× | 4.00× |"},
		{d.HeadlineRatios(), "| HTTP at a follower / at the leader | – | 0.750× |"},
		{d.HeadlineRatios(), "| cycle/each/64 / baseline | – | 2.00× |"},
		{d.PerWorker(), "| 64, TLS | Sema | 5,000 | – | 0.200 / 1.00 |"},
		{d.Handoff(), "| shared | Sema | 1,000 | – | 100 | 1.00 / 5.00 / 9.00 |"},
		{d.Permits(), "|  | Redis | 2,000 | 4.00× |"},
		{d.Readers(), "| per worker | Sema | 900 | – | 90.0 |"},
		{d.Transfers(), "| names / workers |  | transfers/s | Sema's ratio | wait p50 / p99, ms |"},
		{d.Transfers(), "| 1,000 / 1 | Sema | 900 | – | 1.11 / 5.56 |"},
		{d.Transfers(), "|  | Sema, nested | 500 | 1.80× | 2.00 / 10.0 |"},
		{d.Transfers(), "| 10 / 64 | Sema | 2,000 | – | 0.500 / 2.50 |"},
		{d.Transfers(), "|  | etcd, nested | 250 | 8.00× | 4.00 / 20.0 |"},
		{d.Poll(), "| shared | Sema | 50,000 | – | 0.0200 / 0.100 | 0.0100 |"},
		{d.Gateway(), "|  | Redis | 10,000 | 0.500× | 0.100 / 0.500 |"},
		{d.OverHTTP(), "|  | etcd, txn | 1,000 | 6.00× | 1.00 / 5.00 |"},
		{d.Failover(), "| Sema | 1.00 (0.900 to 1.20) | – | 0.0200 | – |"},
		{d.Failover(), "| etcd | 2.00 | 0.500× | – | – |"},
		{d.Details(), "| cycle/each/64 | Sema | 8,000 | – | 0.125 / 0.625 | 50.0 | 100 | 25.0 | 0.800 |"},
		{d.Details(), "| cycle/shared/64 | etcd (plain) | 3,000 | 3.67× (3.33 to 4.00) | 0.333 / 1.67 | – | – | – | – |"},
		{d.IdleClients(), "| RSS per client in the cluster and in the client, kB | 50.0, 70.0 |"},
		{d.Source(), "*2031-01-02, 2 cores: Sema v9; 2 × 5s; fdatasync 0.130 ms.*"},
		{page().Systems(), "| Sema | default |"},
		{page().Machine(), "2 cores (Abacus), 4 GB, Linux 7, ext4, go1.99"},
	}
	for _, tt := range tests {
		wantLine(t, tt.text, tt.line)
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
	d := report.Data{Settings: report.Settings{Workers: []int{1}, Waiters: 64}}
	for _, text := range []string{d.CycleRatios(), d.Headline(), d.PerWorker(), d.IdleClients(), d.Cycles(), d.Latencies(), d.Handoff(), d.OverHTTP(), d.Gateway(), d.Permits(), d.Readers(), d.Transfers(), d.Poll(), d.Failover(), d.RollingFailover(), d.Details()} {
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
	d.Runs[0].Errors, d.Runs[0].ErrorTexts = 7, []string{"too late"}
	for _, line := range []string{
		"- The data was in memory (tmpfs), so writes were not durable and the results are invalid.",
		"- Skipped: redis-server: not installed.",
		"- Failed: poll of etcd: it ended",
		"- cycle/shared/1, Sema (one), round 2: 7 of 307 failed: too late",
	} {
		wantLine(t, d.Warnings(), line)
	}
}

func TestDocument(t *testing.T) {
	text, err := page().Document("{{$base := .Base}}{{with .Page.Section `cycle`}}# {{$base}} of {{.Day}}\n{{.Cycles}}{{end}}", "figures")
	if err != nil {
		t.Fatal(err)
	}
	wantLine(t, string(text), "# figures of 2031-01-02")
	wantLine(t, string(text), "| etcd | 150 (100 to 200) | 4,000 |")
	if _, err := page().Document("{{.Page.Section `nonsense`}}", ""); err == nil {
		t.Error("no error for an unknown section")
	}
}

func TestJSONRoundTrip(t *testing.T) {
	d := page()
	text, err := d.JSON()
	if err != nil {
		t.Fatal(err)
	}
	back, err := report.Decode(text)
	if err != nil || len(back) != len(d) || !reflect.DeepEqual(back[report.Headline], d[report.Headline]) {
		t.Errorf("%v\n%+v\n%+v", err, back, d)
	}
	if _, err := report.Decode([]byte("{")); err == nil {
		t.Error("no error for truncated JSON")
	}
}

func TestCharts(t *testing.T) {
	for name, want := range map[string]string{"cycles": "Cycles per second", "p50": "Median time of a cycle"} {
		svg := page()[report.Cycle].Charts()[name].SVG()
		for _, text := range []string{want, ">Sema<", ">etcd<", ">64<"} {
			if !bytes.Contains(svg, []byte(text)) {
				t.Errorf("%s: %q is not in\n%s", name, text, svg)
			}
		}
	}
}
