package report

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/semanode/sema/bench/internal/stat"
	"github.com/semanode/sema/bench/internal/workload"
	"github.com/semanode/sema/internal/load"
)

// none is shown where nothing was measured.
const none = "–"

// table is a Markdown table. Its first row is the header.
type table [][]string

func (t table) String() string {
	if len(t) < 2 {
		return "Not measured.\n"
	}
	var b strings.Builder
	for i, row := range t {
		b.WriteString("| " + strings.Join(row, " | ") + " |\n")
		if i == 0 {
			b.WriteString("|" + strings.Repeat(" --- |", len(row)) + "\n")
		}
	}
	return b.String()
}

// clientNames holds the names of the client arrangements in tables.
var clientNames = map[workload.Clients]string{
	workload.Shared:       "shared",
	workload.PerWorker:    "per worker",
	workload.TLS:          "per worker, TLS",
	workload.HTTP:         "HTTP, leader",
	workload.HTTPFollower: "HTTP, follower",
	workload.Redsync:      "redsync",
}

func label(column, setup string) string {
	if setup == "" {
		return column
	}
	return column + " (" + setup + ")"
}

func count(n int) string {
	if n < 1000 {
		return strconv.Itoa(n)
	}
	return stat.Figure(float64(n))
}

func rate(c cell) string { return c.sum(perSecond).Text("") }

func latency(c cell) string {
	if len(c.runs) == 0 {
		return none
	}
	return stat.Figure(c.sum(p50).Median) + " / " + stat.Figure(c.sum(p99).Median)
}

// cycles returns the case of uncontended cycles with the default number of workers.
func (d Data) cycles(clients workload.Clients) workload.Case {
	return workload.Case{Mode: load.Cycle, Clients: clients, Workers: d.Settings.Waiters}
}

// Headline compares Sema with etcd and Redis for each client arrangement. Redis has no HTTP API, so
// its figure for a connection per worker stands in.
func (d Data) Headline() string {
	t := table{{"clients", "Sema", "etcd", "Sema's ratio", "Redis", "Sema's ratio"}}
	for _, clients := range []workload.Clients{workload.Shared, workload.PerWorker, workload.HTTP, workload.HTTPFollower} {
		ours, etcd := d.best(d.cycles(clients), Ours), d.best(d.cycles(clients), etcdTxn)
		single := d.best(d.cycles(workload.PerWorker), redis)
		if clients == workload.Shared {
			single = d.best(d.cycles(clients), redisPipelined)
		}
		if len(ours.runs) > 0 {
			t = append(t, []string{clientNames[clients], rate(ours), rate(etcd), ratio(ours, etcd), rate(single), ratio(ours, single)})
		}
	}
	return t.String()
}

// HeadlineRatios returns the main ratios of the section [Headline], both for Sema and for the baseline,
// followed by Sema's rate relative to the baseline in each case.
func (d Data) HeadlineRatios() string {
	t := table{{"ratio", Baseline, Ours}}
	each, leader, follower := d.cycles(workload.PerWorker), d.cycles(workload.HTTP), d.cycles(workload.HTTPFollower)
	against := func(name string, of workload.Case, column string) {
		theirs := d.best(of, column)
		t = append(t, []string{name, ratio(d.best(of, Baseline), theirs), ratio(d.best(of, Ours), theirs)})
	}
	against("client per worker / etcd", each, etcdTxn)
	against("client per worker / Redis", each, redis)
	against("HTTP at the leader / etcd", leader, etcdTxn)
	t = append(t, []string{"HTTP at a follower / at the leader",
		ratio(d.best(follower, Baseline), d.best(leader, Baseline)), ratio(d.best(follower, Ours), d.best(leader, Ours))})
	if d.Settings.Baseline {
		for _, of := range d.Settings.Cases(Headline) {
			t = append(t, []string{of.String() + " / baseline", none, d.oursOver(of, Baseline)})
		}
	}
	return t.String()
}

// byWorkers returns a table for the section [Cycle], with one column for each number of workers.
func (d Data) byWorkers(title string, withOurs bool, show func(of workload.Case, column string) string) string {
	cases := d.Settings.Cases(Cycle)
	head := []string{title}
	for _, of := range cases {
		head = append(head, count(of.Workers))
	}
	t := table{head}
	for _, column := range d.columns(cases...) {
		if column == Ours && !withOurs {
			continue
		}
		row := []string{column}
		for _, of := range cases {
			row = append(row, show(of, column))
		}
		t = append(t, row)
	}
	return t.String()
}

// Cycles returns the cycles per second with a shared client.
func (d Data) Cycles() string {
	return d.byWorkers("cycles/s, by workers", true, func(of workload.Case, column string) string { return rate(d.best(of, column)) })
}

// CycleRatios returns Sema's rate with a shared client, divided by that of each other column.
func (d Data) CycleRatios() string { return d.byWorkers("Sema's ratio", false, d.oursOver) }

// Latencies returns the latency of a cycle with a shared client.
func (d Data) Latencies() string {
	return d.byWorkers("p50 / p99, ms", true, func(of workload.Case, column string) string { return latency(d.best(of, column)) })
}

// byCase returns a table with a row for each case of a section and each column. Ratios compare rows of
// the same case. more returns the cells below moreHeads.
func (d Data) byCase(section, unit string, moreHeads []string, more func(cell) []string) string {
	t := table{append([]string{"clients", "", unit, "Sema's ratio"}, moreHeads...)}
	if section == Transfers {
		t[0][0] = "names / workers"
	}
	for _, of := range d.Settings.Cases(section) {
		title := clientNames[of.Clients]
		switch section {
		case Clients:
			title = count(of.Workers) + strings.TrimPrefix(title, clientNames[workload.PerWorker])
		case Transfers:
			title = count(of.Accounts()) + " / " + count(of.Workers)
		}
		for _, column := range d.columns(of) {
			c := d.best(of, column)
			t = append(t, append([]string{title, column, rate(c), d.oursOver(of, column)}, more(c)...))
			title = ""
		}
	}
	return t.String()
}

func (d Data) withLatency(section, unit string) string {
	return d.byCase(section, unit, []string{"p50 / p99, ms"}, func(c cell) []string { return []string{latency(c)} })
}

// PerWorker returns the cycles per second with a client per worker.
func (d Data) PerWorker() string { return d.withLatency(Clients, "cycles/s") }

// OverHTTP returns the cycles per second over HTTP.
func (d Data) OverHTTP() string { return d.withLatency(HTTP, "cycles/s") }

// Gateway returns the cycles per second of redsync.
func (d Data) Gateway() string { return d.withLatency(Gateway, "cycles/s") }

// Permits returns the results for a counting semaphore.
func (d Data) Permits() string {
	return d.byCase(Permits, "semaphore grants/s", nil, func(cell) []string { return nil })
}

// Readers returns the results for a read-write lock.
func (d Data) Readers() string {
	return d.byCase(Readers, "read-write grants/s", []string{"writer grants/s"},
		func(c cell) []string { return []string{c.sum(written).Text("")} })
}

// Handoff returns the results for one lock that all workers wait for.
func (d Data) Handoff() string {
	return d.byCase(Handoff, "grants/s", []string{"to a different worker, %", "wait p50 / p99 / max, ms"}, func(c cell) []string {
		return []string{stat.Figure(c.sum(passed).Median), latency(c) + " / " + stat.Figure(c.sum(longest).Median)}
	})
}

// Transfers returns the results for locking two names at a time.
func (d Data) Transfers() string {
	return d.byCase(Transfers, "transfers/s", []string{"wait p50 / p99, ms"}, func(c cell) []string { return []string{latency(c)} })
}

// Poll returns the rate of rejections, and how many log entries they cost.
func (d Data) Poll() string {
	return d.byCase(Poll, "rejections/s", []string{"p50 / p99, ms", "log entries per 1,000"}, func(c cell) []string {
		return []string{latency(c), entries(c)}
	})
}

// entries returns the number of log entries per thousand cycles.
func entries(c cell) string {
	var written uint64
	var units int64
	for _, r := range c.runs {
		written, units = written+r.Entries, units+r.EntriesUnits
	}
	if units == 0 {
		return none
	}
	return stat.Figure(1000 * float64(written) / float64(units))
}

// Failover returns how long each cluster granted no locks after it lost its leader.
func (d Data) Failover() string {
	t := table{{"", "SIGKILL, s", "Sema's ratio", "SIGTERM, s", "Sema's ratio"}}
	var columns []string
	for _, o := range d.Outages {
		if !slices.Contains(columns, o.Column) {
			columns = append(columns, o.Column)
		}
	}
	for _, column := range columns {
		row := []string{column}
		for _, kind := range []string{Kill, Stop} {
			theirs, ok := d.outage(column, kind)
			s := stat.Of(theirs.Seconds)
			ratio := none
			if ours, found := d.outage(Ours, kind); ok && found && column != Ours && s.Median > 0 {
				ratio = stat.Figure(stat.Of(ours.Seconds).Median/s.Median) + "×"
			}
			row = append(row, s.Text(""), ratio)
		}
		t = append(t, row)
	}
	return t.String()
}

// RollingFailover returns the distribution of the outages in the rolling kills.
func (d Data) RollingFailover() string {
	t := table{{"kills", "median, s", "p99, s", "maximum, s"}}
	if r := d.Rolling; r != nil {
		s := stat.Of(r.Seconds)
		t = append(t, []string{fmt.Sprint(s.N), stat.Figure(s.Median), stat.Figure(stat.Percentile(r.Seconds, 99)), stat.Figure(s.Max)})
	}
	return t.String()
}

// Details returns the medians of every case, column and setup, with the CPU time per cycle. The other
// tables show only the best setup of each column.
func (d Data) Details() string {
	t := table{{"case", "", "per second", "Sema's ratio", "p50 / p99, ms", "CPU µs: load", "leader", "followers", "leader's cores"}}
	var cases []workload.Case
	for _, r := range d.Runs {
		if !slices.Contains(cases, r.Case()) {
			cases = append(cases, r.Case())
		}
	}
	for _, of := range cases {
		for _, column := range d.columns(of) {
			for _, c := range d.setups(of, column) {
				median := func(get func(Run) float64) string {
					if m := c.sum(get).Median; m > 0 {
						return stat.Figure(m)
					}
					return none
				}
				relative := none
				if column != Ours {
					relative = ratio(d.best(of, Ours), c)
				}
				t = append(t, []string{
					of.String(), label(column, c.setup), rate(c), relative, latency(c),
					median(func(r Run) float64 { return 1e6 * r.Cores.Load / r.CyclesPerSecond }),
					median(func(r Run) float64 { return 1e6 * r.Cores.Leader / r.CyclesPerSecond }),
					median(func(r Run) float64 { return 1e6 * r.Cores.Followers / r.CyclesPerSecond }),
					median(func(r Run) float64 { return r.Cores.Leader }),
				})
			}
		}
	}
	return t.String()
}
