//go:build linux

package main

import (
	"bytes"
	_ "embed"
	"encoding/json"
	"fmt"
	"os"
	"text/template"

	"github.com/semanode/sema/bench/internal/plot"
	"github.com/semanode/sema/bench/internal/report"
)

//go:embed overload.md.tmpl
var pageTemplate string

// chartFloor replaces lower values in charts, so that a rate of 0 stays visible on a logarithmic axis.
const chartFloor = 0.1

// readResults reads the JSON that belongs to a page.
func readResults(out string) (results, error) {
	path := report.AssetPath(out, ".json")
	text, err := os.ReadFile(path)
	if err != nil {
		return results{}, err
	}
	var r results
	if err := json.Unmarshal(text, &r); err != nil {
		return results{}, fmt.Errorf("read %s: %w", path, err)
	}
	return r, nil
}

// write writes the JSON, the charts and the report.
func (r results) write(out string) error {
	raw, err := json.MarshalIndent(r, "", "\t")
	if err != nil {
		return err
	}
	files := map[string][]byte{".json": append(raw, '\n')}
	if len(r.Sweeps) > 0 {
		files["-cycles.svg"] = r.chart("Completed cycles", "cycles per second", func(p point) float64 { return p.Rate })
		files["-p99.svg"] = r.chart("p99 latency of a cycle", "milliseconds", func(p point) float64 { return p.P99 })
	}
	for suffix, content := range files {
		if err := os.WriteFile(report.AssetPath(out, suffix), content, 0o644); err != nil {
			return err
		}
	}
	text, err := r.markdown(report.AssetBase(out))
	if err != nil {
		return err
	}
	return os.WriteFile(out, text, 0o644)
}

func (r results) chart(title, unit string, value func(point) float64) []byte {
	c := plot.Chart{Title: title, X: "busy clients", Y: unit}
	for _, s := range r.Sweeps {
		series := plot.Series{Name: systemTitles[s.System]}
		for _, p := range s.Points {
			series.Points = append(series.Points, plot.Point{X: float64(p.Clients), Y: max(value(p), chartFloor)})
		}
		c.Series = append(c.Series, series)
	}
	return c.SVG()
}

// markdown returns the page. The names of its JSON and charts begin with base.
func (r results) markdown(base string) ([]byte, error) {
	t, err := template.New("overload").Funcs(template.FuncMap{"count": count}).Option("missingkey=error").Parse(pageTemplate)
	if err != nil {
		return nil, err
	}
	var b bytes.Buffer
	err = t.Execute(&b, map[string]any{
		"Base": base, "Settings": r.Settings, "Results": r,
		"Sweeps": r.abridged().sweepTable().markdown(), "Holders": r.holderTable().markdown(),
		"Recoveries": r.recoveryTable().markdown(), "Machine": r.machineTable().markdown(),
		"Jumps": r.jumpTable().markdown(), "JumpFrom": min(jumpFrom, r.Settings.JumpClients), "Repeated": r.hasRepeatedJump(),
		"Limits": r.limits(),
		"Window": recoveryWindow, "Hold": recoveryHold,
	})
	return b.Bytes(), err
}

// summary returns the tables for a terminal.
func (r results) summary() (text string) {
	for _, t := range []table{r.sweepTable(), r.holderTable(), r.jumpRunTable(), r.jumpTable(), r.recoveryTable(), r.goalTable()} {
		if len(t) > 1 {
			text += "\n" + t.aligned()
		}
	}
	return text
}
