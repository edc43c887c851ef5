package report

import (
	"cmp"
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

// table is a Markdown table. Its first row is the head.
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

func (d Data) workerHeads(first string) []string {
	head := []string{first}
	for i, n := range d.Settings.Workers {
		text := stat.Figure(float64(n))
		if n < 1000 {
			text = strconv.Itoa(n)
		}
		if i == 0 {
			text += map[bool]string{true: " worker", false: " workers"}[n == 1]
		}
		head = append(head, text)
	}
	return head
}

// CycleRatios compares cycles per second: Sema's divided by those of each other column.
func (d Data) CycleRatios() string {
	t := table{d.workerHeads("Sema's rate relative to")}
	for _, column := range d.columns(load.Cycle) {
		if column == Ours {
			continue
		}
		row := []string{column}
		for _, workers := range d.Settings.Workers {
			row = append(row, d.ratio(load.Cycle, workers, column).Text("×"))
		}
		t = append(t, row)
	}
	return t.String()
}

// OtherRatios compares the workloads that were measured with a single number of workers.
func (d Data) OtherRatios() string {
	t := table{{"Sema's rate relative to", "grants/s of one lock", "rejections/s of a busy lock"}}
	for _, column := range d.columns(load.Handoff, load.Poll) {
		if column == Ours {
			continue
		}
		row := []string{column}
		for _, mode := range []load.Mode{load.Handoff, load.Poll} {
			row = append(row, d.ratio(mode, d.Settings.Waiters, column).Text("×"))
		}
		t = append(t, row)
	}
	return t.String()
}

// Cycles returns the cycles per second.
func (d Data) Cycles() string {
	return d.perWorkers("cycles/s", func(c cell) string { return c.sum(perSecond).Text("") })
}

// Latencies returns how long a cycle takes.
func (d Data) Latencies() string {
	return d.perWorkers("cycle p50 / p99, ms", latency)
}

func latency(c cell) string {
	return stat.Figure(c.sum(p50).Median) + " / " + stat.Figure(c.sum(p99).Median)
}

func (d Data) perWorkers(head string, show func(cell) string) string {
	t := table{d.workerHeads(head)}
	for _, column := range d.columns(load.Cycle) {
		row := []string{column}
		for _, workers := range d.Settings.Workers {
			row = append(row, orNone(d.best(load.Cycle, workers, column), show))
		}
		t = append(t, row)
	}
	return t.String()
}

func orNone(c cell, show func(cell) string) string {
	if len(c.runs) == 0 {
		return none
	}
	return show(c)
}

// Handoff returns the results for one lock that all workers wait for.
func (d Data) Handoff() string {
	t := table{{"", "grants/s", "to a different worker, %", "wait p50 / p99 / max, ms"}}
	for _, column := range d.columns(load.Handoff) {
		c := d.best(load.Handoff, d.Settings.Waiters, column)
		t = append(t, []string{column, c.sum(perSecond).Text(""), stat.Figure(c.sum(passed).Median), latency(c) + " / " + stat.Figure(c.sum(longest).Median)})
	}
	return t.String()
}

// Several returns the results for one semaphore that several may hold.
func (d Data) Several() string {
	eight := fmt.Sprintf("%d permits: grants/s", workload.AtATime)
	t := table{{"", eight, "Sema's ratio", "read-write: grants/s", "Sema's ratio", "writer grants/s"}}
	for _, column := range d.columns(workload.Permits, workload.Readers) {
		row := []string{column}
		for _, w := range []load.Mode{workload.Permits, workload.Readers} {
			ratio := none
			if column != Ours {
				ratio = d.ratio(w, d.Settings.Waiters, column).Text("×")
			}
			row = append(row, orNone(d.best(w, d.Settings.Waiters, column), func(c cell) string { return c.sum(perSecond).Text("") }), ratio)
		}
		t = append(t, append(row, orNone(d.best(workload.Readers, d.Settings.Waiters, column), func(c cell) string { return c.sum(written).Text("") })))
	}
	return t.String()
}

// lookalike maps a column without cycles over a client of its own to the one that it is compared with.
var lookalike = map[string]string{"etcd, read first": "etcd, txn", "etcd, lock": "etcd, Mutex"}

// ownCycles compares a cell with the cycles of the same system, from as many workers.
func (d Data) ownCycles(c cell, column string) string {
	cycles := d.best(load.Cycle, d.Settings.Waiters, cmp.Or(lookalike[column], column))
	if len(cycles.runs) == 0 {
		return none
	}
	return stat.Of(stat.Ratios(byRound(c, cycles))).Text("×")
}

// OverHTTP returns the cycles per second over HTTP.
func (d Data) OverHTTP() string {
	t := table{{"", "cycles/s", "Sema's ratio", "p50 / p99, ms", "relative to native client"}}
	for _, column := range d.columns(workload.HTTP) {
		c, ratio := d.best(workload.HTTP, d.Settings.Waiters, column), none
		if column != Ours {
			ratio = d.ratio(workload.HTTP, d.Settings.Waiters, column).Text("×")
		}
		t = append(t, []string{column, c.sum(perSecond).Text(""), ratio, latency(c), d.ownCycles(c, column)})
	}
	return t.String()
}

// Poll returns the rate of refusals, and how many log entries they cost.
func (d Data) Poll() string {
	t := table{{"", "rejections/s", "p50 / p99, ms", "relative to own cycles/s", "log entries per 1,000"}}
	for _, column := range d.columns(load.Poll) {
		c := d.best(load.Poll, d.Settings.Waiters, column)
		t = append(t, []string{column, c.sum(perSecond).Text(""), latency(c), d.ownCycles(c, column), entries(c)})
	}
	return t.String()
}

// entries returns the number of log entries per thousand units, and the counts that it is based on.
func entries(c cell) string {
	var written uint64
	var units int64
	for _, r := range c.runs {
		written, units = written+r.Entries, units+r.EntriesUnits
	}
	if units == 0 {
		return none
	}
	return fmt.Sprintf("%s (%s in %s)", stat.Figure(1000*float64(written)/float64(units)), stat.Figure(float64(written)), stat.Figure(float64(units)))
}

// Failover returns how long nobody could acquire anything after the leader was stopped.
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
	t := table{{"kills", "median, s", "p99, s", "maximum, s", "version", "date"}}
	if r := d.Rolling; r != nil {
		s := stat.Of(r.Seconds)
		t = append(t, []string{fmt.Sprint(s.N), stat.Figure(s.Median), stat.Figure(stat.Percentile(r.Seconds, 99)), stat.Figure(s.Max), r.Version, r.Day})
	}
	return t.String()
}

// Setups returns the rates of all setups. The other tables show only the best of each column.
func (d Data) Setups() string {
	head := d.workerHeads("per second")
	type place struct {
		mode    load.Mode
		workers int
	}
	var places []place
	for _, n := range d.Settings.Workers {
		places = append(places, place{load.Cycle, n})
	}
	for _, w := range workload.All()[1:] {
		head = append(head, fmt.Sprintf("%s, %d", w, d.Settings.Waiters))
		places = append(places, place{w, d.Settings.Waiters})
	}
	t := table{head}
	for _, name := range d.names() {
		row := []string{name[0] + ": " + name[1]}
		for _, p := range places {
			text := none
			for _, c := range d.setups(p.mode, p.workers, name[0]) {
				if c.setup == name[1] {
					text = stat.Figure(c.sum(perSecond).Median)
				}
			}
			row = append(row, text)
		}
		t = append(t, row)
	}
	return t.String()
}

// names returns all columns with their setups.
func (d Data) names() (all [][2]string) {
	for _, r := range d.Runs {
		if name := [2]string{r.Column, r.Setup}; !slices.Contains(all, name) {
			all = append(all, name)
		}
	}
	return all
}
