package report

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"text/template"

	"github.com/semanode/sema/bench/internal/plot"
	"github.com/semanode/sema/bench/internal/stat"
)

// Document executes the template text. The template gets the fields Page and Base, which is the prefix
// of the names of the chart files.
func (p Page) Document(text, base string) ([]byte, error) {
	t, err := template.New("document").Option("missingkey=error").Parse(text)
	if err != nil {
		return nil, err
	}
	var b bytes.Buffer
	if err := t.Execute(&b, struct {
		Page Page
		Base string
	}{p, base}); err != nil {
		return nil, err
	}
	return b.Bytes(), nil
}

// Systems returns a table of the peers and their settings.
func (p Page) Systems() string {
	t := table{{"", "settings"}}
	for _, d := range p.newestFirst() {
		for _, a := range d.Peers {
			if a.Name != Baseline && !slices.ContainsFunc(t, func(row []string) bool { return row[0] == a.Name && row[1] == a.Settings }) {
				t = append(t, []string{a.Name, a.Settings})
			}
		}
	}
	return t.String()
}

// Machine describes the machine of the latest run.
func (p Page) Machine() string {
	all := p.newestFirst()
	if len(all) == 0 {
		return "unknown"
	}
	m := all[0].Machine
	return fmt.Sprintf("%d cores (%s), %d GB, %s, %s, %s", m.Cores, m.CPU, m.MemoryGB, m.Kernel, m.FileSystem, m.Go)
}

// Source returns a paragraph that identifies the run, followed by its warnings. It is empty if nothing
// was measured.
func (d Data) Source() string {
	if d.Day == "" {
		return ""
	}
	var versions []string
	for _, a := range d.Peers {
		if version, _, _ := strings.Cut(a.Version, " ("); a.Name != Baseline && !strings.Contains(a.Name, ",") {
			versions = append(versions, a.Name+" "+version)
		}
	}
	text := fmt.Sprintf("%s, %d cores: %s", d.Day, d.Machine.Cores, strings.Join(versions, ", "))
	if len(d.Runs) > 0 {
		text += fmt.Sprintf("; %d × %v", d.Settings.Rounds, d.Settings.Duration)
	}
	text = fmt.Sprintf("*%s; fdatasync %s ms.*\n", text, stat.Figure(d.Before.P50.Seconds()*1000))
	if warnings := d.Warnings(); warnings != "" {
		text += "\n**Warnings:**\n\n" + warnings
	}
	return text
}

// Warnings returns a Markdown list of the problems that affect the figures, or "" if there are none.
func (d Data) Warnings() string {
	var lines []string
	if d.Machine.Volatile() {
		lines = append(lines, "The data was in memory ("+d.Machine.FileSystem+"), so writes were not durable and the results are invalid.")
	}
	for _, a := range d.Absent {
		lines = append(lines, "Skipped: "+a+".")
	}
	for _, f := range d.Failures {
		lines = append(lines, "Failed: "+f)
	}
	for _, r := range d.Runs {
		if r.Errors > 0 {
			lines = append(lines, fmt.Sprintf("%v, %s, round %d: %d of %d failed: %s",
				r.Case(), label(r.Column, r.Setup), r.Round, r.Errors, r.Cycles+r.Errors, strings.Join(r.ErrorTexts, "; ")))
		}
	}
	if len(lines) == 0 {
		return ""
	}
	for i := range lines {
		lines[i] = "- " + strings.ReplaceAll(lines[i], "\n", " ") + "\n"
	}
	return strings.Join(lines, "")
}

// Charts returns the charts of the section [Cycle] by name.
func (d Data) Charts() map[string]plot.Chart {
	charts := map[string]plot.Chart{
		"cycles": {Title: "Cycles per second", X: "workers", Y: "acquire and release, per second"},
		"p50":    {Title: "Median time of a cycle", X: "workers", Y: "milliseconds"},
	}
	values := map[string]func(Run) float64{"cycles": perSecond, "p50": p50}
	cases := d.Settings.Cases(Cycle)
	for name, chart := range charts {
		for _, column := range d.columns(cases...) {
			s := plot.Series{Name: column}
			for _, of := range cases {
				if c := d.best(of, column); len(c.runs) > 0 {
					sum := c.sum(values[name])
					s.Points = append(s.Points, plot.Point{X: float64(of.Workers), Y: sum.Median, Low: sum.Min, High: sum.Max})
				}
			}
			chart.Series = append(chart.Series, s)
		}
		charts[name] = chart
	}
	return charts
}
