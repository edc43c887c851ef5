//go:build linux

package main

import (
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/semanode/sema/bench/internal/stat"
	"github.com/semanode/sema/bench/overload/internal/busy"
)

var systemTitles = map[string]string{busy.GRPC: "Sema, gRPC", busy.HTTP: "Sema, HTTP", busy.Gateway: "Sema, gateway", busy.Etcd: "etcd"}

func (s settings) faultTitle(fault string) string {
	return map[string]string{
		killCase: "SIGKILL of the leader", freezeCase: "SIGSTOP of the leader", majorityCase: fmt.Sprintf("%v without a majority", s.Outage),
	}[fault]
}

// table is a header and any number of rows.
type table [][]string

// markdown returns the table as Markdown, or "" if it has no rows.
func (t table) markdown() string {
	if len(t) < 2 {
		return ""
	}
	var b strings.Builder
	for _, row := range slices.Concat(t[:1], table{slices.Repeat([]string{"---"}, len(t[0]))}, t[1:]) {
		fmt.Fprintf(&b, "| %s |\n", strings.Join(row, " | "))
	}
	return b.String()
}

// aligned returns the table as plain text.
func (t table) aligned() string {
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	for _, row := range t {
		fmt.Fprintln(w, strings.Join(row, "\t"))
	}
	_ = w.Flush() // writing to a Builder cannot fail
	return b.String()
}

func (r results) goalTable() table {
	t := table{{"result", "goal", "measured"}}
	for _, g := range r.goals() {
		result := "MISSED"
		if g.met {
			result = "met"
		}
		t = append(t, []string{result, g.text, g.measured})
	}
	return t
}

// limits returns a sentence for each goal that was missed.
func (r results) limits() (lines []string) {
	for _, g := range r.goals() {
		if !g.met {
			lines = append(lines, g.limit)
		}
	}
	return lines
}

// abridged returns the results with only the first, the best and the last point of each sweep.
func (r results) abridged() results {
	r.Sweeps = slices.Clone(r.Sweeps)
	for i, s := range r.Sweeps {
		var kept []point
		for j, p := range s.Points {
			isEnd := j == 0 || j == len(s.Points)-1
			if isEnd || p.Rate == s.bestRate() {
				kept = append(kept, p)
			}
		}
		r.Sweeps[i].Points = kept
	}
	return r
}

func (r results) sweepTable() table {
	t := table{{"system", "clients", "all served", "cycles/s", "of best", "p50, ms", "p99, ms", "stalled", "errors", "peak RSS, MiB"}}
	for _, s := range r.Sweeps {
		for _, p := range s.Points {
			t = append(t, []string{systemTitles[s.System], count(p.Clients), seconds(p.Settled), stat.Figure(p.Rate),
				percent(p.Rate, s.bestRate()), stat.Figure(p.P50), stat.Figure(p.P99), count(p.Stalled), total(p.Errors), mebibytes(p.PeakRSS...)})
		}
	}
	return t
}

func (r results) holderTable() table {
	t := table{{"system", fmt.Sprintf("locks lost, of %d", r.Settings.Holders), "first reported with"}}
	for _, s := range r.Sweeps {
		first := "–"
		if i := slices.IndexFunc(s.Points, func(p point) bool { return p.Lost > 0 }); i >= 0 {
			first = count(s.Points[i].Clients) + " clients"
		}
		if s.Losses != nil && r.Settings.Holders > 0 {
			t = append(t, []string{systemTitles[s.System], lossesText(s.Losses), first})
		}
	}
	return t
}

// jumpTable has a row for each kind of jump. It has a column for the number of runs only if some jump was repeated.
func (r results) jumpTable() table {
	t := table{{"jump", "runs", "with an election", "with a lost lock", "lost in Go", "in Python", "in TypeScript", "median all served"}}
	for _, j := range r.Jumps {
		if len(j.Runs) > 0 {
			t = append(t, []string{j.title(), count(len(j.Runs)), count(j.countRuns(jumpRun.hadElection)),
				count(j.countRuns(jumpRun.lostLock)), lossesText(j.goLosses()), lossesText(j.scriptLosses(busy.Python)),
				lossesText(j.scriptLosses(busy.TypeScript)), seconds(j.medianSettled())})
		}
	}
	if r.hasRepeatedJump() {
		return t
	}
	header := t[0]
	header[len(header)-1] = "all served"
	runs := slices.Index(header, "runs")
	for i, row := range t {
		t[i] = slices.Delete(row, runs, runs+1)
	}
	return t
}

func (r results) hasRepeatedJump() bool {
	return slices.ContainsFunc(r.Jumps, func(j jump) bool { return len(j.Runs) > 1 })
}

// jumpRunTable has a row for each run of a jump.
func (r results) jumpRunTable() table {
	t := table{{"jump", "elections", "leader", "locks lost", "all served", "cycles/s", "p99, ms", "stalled", "errors", "peak RSS, MiB"}}
	for _, j := range r.Jumps {
		for _, run := range j.Runs {
			p := run.Point
			t = append(t, []string{j.title(), count(run.Elections), run.leaderText(), lossesText(run.allLosses()), seconds(p.Settled),
				stat.Figure(p.Rate), stat.Figure(p.P99), count(p.Stalled), total(p.Errors), mebibytes(p.PeakRSS...)})
		}
	}
	return t
}

func (r results) recoveryTable() table {
	t := table{{"fault", "cycles/s before", "first new grant", "recovery", "errors", "locks lost", "peak RSS, MiB"}}
	for _, rec := range r.Recoveries {
		recovered := seconds(rec.Recovered)
		if rec.Before.collapsed() {
			recovered = "collapsed before the fault"
		}
		if rec.Finished {
			t = append(t, []string{r.Settings.faultTitle(rec.Fault), stat.Figure(rec.Before.Rate), seconds(rec.FirstGrant),
				recovered, total(rec.Errors), lossesText(rec.Losses), mebibytes(rec.PeakRSS...)})
		}
	}
	return t
}

func (r results) machineTable() table {
	if r.Day == "" {
		return nil
	}
	m := r.Machine
	t := table{{"", ""}, {"machine", fmt.Sprintf("%d cores (%s), %d GB, %s, %s; fdatasync %s ms", m.Cores, m.CPU, m.MemoryGB, m.Kernel,
		m.FileSystem, stat.Figure(r.Sync.P50.Seconds()*1000))}}
	for _, p := range r.Peers {
		t = append(t, []string{p.Name, p.Version + "; " + p.Settings})
	}
	return append(t, []string{"date", r.Day})
}

func count(n int) string {
	if n < 1000 {
		return fmt.Sprint(n)
	}
	return stat.Figure(float64(n))
}

func total(errs map[string]int) string {
	sum := 0
	for _, n := range errs {
		sum += n
	}
	return count(sum)
}

// percent rounds down, so that a share just below a goal does not appear to meet it.
func percent(part, whole float64) string {
	if whole == 0 {
		return "–"
	}
	return fmt.Sprintf("%d%%", int(100*(part/whole)))
}

func mebibytes(sizes ...int64) string {
	var texts []string
	for _, size := range sizes {
		texts = append(texts, count(int(size>>20)))
	}
	return strings.Join(texts, " / ")
}

func seconds(d *time.Duration) string {
	if d == nil {
		return "not reached"
	}
	return fmt.Sprintf("%.1f s", d.Seconds())
}

func lossesText(l *busy.Losses) string {
	if l == nil {
		return "–"
	}
	if l.Reported == 0 && l.Gone == 0 && l.Unchecked == 0 {
		return "0"
	}
	text := fmt.Sprintf("%d reported, %d gone", l.Reported, l.Gone)
	if l.Unchecked > 0 {
		text += fmt.Sprintf(", %d not checked", l.Unchecked)
	}
	return text
}
