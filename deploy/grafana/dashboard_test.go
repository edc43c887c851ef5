// Package grafana_test checks the dashboard's definition. It does not run Grafana.
package grafana_test

import (
	"encoding/json"
	"os"
	"slices"
	"strings"
	"testing"
)

type panel struct {
	Type, Title string
	Panels      []panel // of a collapsed row
	Targets     []target
	Options     struct {
		ColorMode string
		Legend    struct{ Calcs []string }
	}
	FieldConfig struct {
		Defaults struct {
			Mappings   []mapping
			Thresholds *struct{}
		}
	}
}

type target struct {
	Expr           string
	Instant, Range bool
}

type mapping struct {
	Options struct{ Match string }
}

func readPanels(t *testing.T) []panel {
	t.Helper()
	text, err := os.ReadFile("sema.json")
	if err != nil {
		t.Fatal(err)
	}
	var dashboard panel
	if err := json.Unmarshal(text, &dashboard); err != nil {
		t.Fatal(err)
	}
	panels := dashboard.Panels
	for _, row := range dashboard.Panels {
		panels = append(panels, row.Panels...)
	}
	return panels
}

// A panel without a time axis shows the last value of every series that its query returns. With a range query, that
// includes former leaders, and values from before an outage.
func TestPanelsShowOnlyCurrentValues(t *testing.T) {
	checked := 0
	for _, p := range readPanels(t) {
		if slices.Contains(p.Options.Legend.Calcs, "lastNotNull") {
			t.Errorf("the legend of %q keeps the last value of a series that has ended", p.Title)
		}
		if p.Type == "row" || p.Type == "timeseries" {
			continue
		}
		checked++
		for _, target := range p.Targets {
			if !target.Instant || target.Range {
				t.Errorf("%q has a range query: set instant to true and range to false", p.Title)
			}
		}
		mapsNull := slices.ContainsFunc(p.FieldConfig.Defaults.Mappings, func(m mapping) bool { return m.Options.Match == "null" })
		if !mapsNull {
			t.Errorf("%q would show a missing value in the color of a healthy one: add a value mapping for null", p.Title)
		}
	}
	if checked == 0 {
		t.Error("the dashboard has no panel with a single value")
	}
}

// Without thresholds, Grafana shows a number below 80 in green and a larger one in red, whatever it counts.
func TestCountsHaveNoDefaultColors(t *testing.T) {
	for _, p := range readPanels(t) {
		usesDefaults := p.Type == "stat" && p.Options.ColorMode != "none" && p.FieldConfig.Defaults.Thresholds == nil
		if usesDefaults && p.Title != "Leader" { // it shows a name, and "No leader" in red
			t.Errorf("%q has the default colors: set thresholds, or colorMode to none", p.Title)
		}
	}
}

// If a scrape target has its own label "name", Prometheus renames the lock's to "exported_name".
func TestPanelsRestoreTheNameOfALock(t *testing.T) {
	checked := 0
	for _, p := range readPanels(t) {
		for _, target := range p.Targets {
			metrics := strings.Count(target.Expr, "sema_lock_")
			checked += metrics
			if strings.Count(target.Expr, `"name", "$1", "exported_name", "(.+)"`) != metrics {
				t.Errorf("%q would merge all locks under the name of the target: restore the label with label_replace", p.Title)
			}
		}
	}
	if checked == 0 {
		t.Error("the dashboard has no panel for the metrics of named locks")
	}
}

func TestOverviewShowsLimits(t *testing.T) {
	showsLimits := func(p panel) bool { return p.Type == "stat" && strings.Contains(p.Targets[0].Expr, "sema_limits{") }
	if !slices.ContainsFunc(readPanels(t), showsLimits) {
		t.Error("no panel of the overview would reveal a forgotten limit")
	}
}
