package report

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/semanode/sema/bench/internal/stat"
	"github.com/semanode/sema/bench/internal/workload"
	"github.com/semanode/sema/internal/testkit/load"
)

// none is shown where nothing was measured.
const none = "–"

// notMeasured replaces a table without rows.
const notMeasured = "Not measured.\n"

// table is a Markdown table. Its first row is the header.
type table [][]string

func (t table) String() string {
	if len(t) < 2 {
		return notMeasured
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
	if c.sum(p50).Median == 0 {
		return none
	}
	return stat.Figure(c.sum(p50).Median) + " / " + stat.Figure(c.sum(p99).Median)
}

// byCase returns a table with a row for each case and column. Ratios compare rows of the same case. If
// there are several cases, a first column names them. more returns the cells below moreHeads.
func (d Data) byCase(cases []workload.Case, head, unit string, moreHeads []string, more func(cell) []string) string {
	t := table{append([]string{head, "system", unit, "Sema's ratio"}, moreHeads...)}
	for _, of := range cases {
		name := title(of)
		for _, column := range d.columns(of) {
			c := d.best(of, column)
			t = append(t, append([]string{name, column, rate(c), d.oursOver(of, column)}, more(c)...))
			name = ""
		}
	}
	if len(cases) == 1 {
		for i := range t {
			t[i] = t[i][1:]
		}
	}
	return t.String()
}

// title distinguishes a case from the others in its table.
func title(c workload.Case) string {
	switch c.Clients {
	case workload.HTTP:
		return "leader"
	case workload.HTTPFollower:
		return "follower"
	case workload.PythonThreads, workload.PythonProcesses, workload.PythonTasks:
		if c.Workers == 1 {
			return "1 thread"
		}
		return count(c.Workers) + " " + strings.TrimPrefix(string(c.Clients), "python-")
	}
	return count(c.Workers)
}

func (d Data) withLatency(cases []workload.Case, head, unit string) string {
	return d.byCase(cases, head, unit, []string{"p50 / p99, ms"}, func(c cell) []string { return []string{latency(c)} })
}

// Processes returns the cycles per second with a process per worker.
func (d Data) Processes() string { return d.withLatency(processCases, "", "cycles/s") }

// Shared returns the cycles per second with a shared client.
func (d Data) Shared() string { return d.withLatency(sharedCases, "workers", "cycles/s") }

// OverHTTP returns the cycles per second over HTTP.
func (d Data) OverHTTP() string { return d.withLatency(httpCases, "node", "cycles/s") }

// Gateway returns the cycles per second of redsync.
func (d Data) Gateway() string { return d.withLatency(gatewayCases, "", "cycles/s") }

// Permits returns the results for a counting semaphore.
func (d Data) Permits() string { return d.withLatency(permitCases, "", "semaphore grants/s") }

// Readers returns the results for a read-write lock.
func (d Data) Readers() string {
	return d.byCase(readerCases, "", "grants/s", []string{"writer's grants/s"}, func(c cell) []string {
		return []string{stat.Figure(c.sum(written).Median)}
	})
}

// Handoff returns the results for one lock that all workers wait for.
func (d Data) Handoff() string {
	return d.byCase(handoffCases, "", "grants/s", []string{"to another worker, %", "wait p50 / p99 / max, ms"}, func(c cell) []string {
		return []string{stat.Figure(c.sum(passed).Median), latency(c) + " / " + stat.Figure(c.sum(longest).Median)}
	})
}

// Python compares the Python client with redis-py.
func (d Data) Python() string { return d.versus(pythonCases, "workers", "redis-py") }

// TypeScript compares the TypeScript client with redlock.
func (d Data) TypeScript() string { return d.versus(typeScriptCases, "tasks", "redlock") }

// versus returns a table with a row for each case, which compares Sema's client with a library for Redis.
func (d Data) versus(cases []workload.Case, head, library string) string {
	t := table{{head, "Sema, cycles/s", library + ", cycles/s", "Sema's ratio", "client CPU per cycle, µs: Sema / " + library}}
	for _, of := range cases {
		if ours, theirs := d.best(of, Ours), d.best(of, "Redis"); len(ours.runs) > 0 {
			t = append(t, []string{title(of), rate(ours), rate(theirs), ratio(ours, theirs), median(ours, clientCPU) + " / " + median(theirs, clientCPU)})
		}
	}
	return t.String()
}

// median formats the median of a figure that is 0 if it was not measured.
func median(c cell, of func(Run) float64) string {
	if m := c.sum(of).Median; m > 0 {
		return stat.Figure(m)
	}
	return none
}

// counted returns the additional figure that the mode of a cell has, if any.
func counted(mode load.Mode, c cell) string {
	switch mode {
	case load.Handoff:
		return median(c, passed) + "% to another worker"
	case load.Poll:
		return entries(c) + " log entries per 1,000"
	case workload.Readers:
		return median(c, written) + " writer grants/s"
	}
	return none
}

// entries returns the number of log entries per thousand cycles.
func entries(c cell) string {
	var written uint64
	var units int64
	for _, r := range c.runs {
		written += r.Entries
		units += r.EntriesUnits
	}
	if units == 0 {
		return none
	}
	return stat.Figure(1000 * float64(written) / float64(units))
}

// Failover returns how long each cluster granted no locks after it lost its leader.
func (d Data) Failover() string {
	t := table{{"system", "SIGKILL, s", "Sema's ratio", "SIGTERM, s", "Sema's ratio"}}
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
	t := table{{"case", "", "per second", "Sema's ratio", "p50 / p99, ms", "CPU µs: load", "leader", "followers", "leader's cores", "counted"}}
	var cases []workload.Case
	for _, r := range d.Runs {
		if !slices.Contains(cases, r.Case()) {
			cases = append(cases, r.Case())
		}
	}
	for _, of := range cases {
		for _, column := range d.columns(of) {
			for _, c := range d.setups(of, column) {
				relative := none
				if column != Ours {
					relative = ratio(d.best(of, Ours), c)
				}
				t = append(t, []string{
					of.String(), label(column, c.setup), rate(c), relative, latency(c),
					median(c, clientCPU),
					median(c, func(r Run) float64 { return 1e6 * r.Cores.Leader / r.CyclesPerSecond }),
					median(c, func(r Run) float64 { return 1e6 * r.Cores.Followers / r.CyclesPerSecond }),
					median(c, func(r Run) float64 { return r.Cores.Leader }),
					counted(of.Mode, c),
				})
			}
		}
	}
	return t.String()
}
