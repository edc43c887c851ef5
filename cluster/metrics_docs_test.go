package cluster_test

import (
	"bytes"
	"crypto/tls"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
	"go.yaml.in/yaml/v3"

	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/testutil/pkitest"
)

var update = flag.Bool("update", false, "rewrite the generated documentation and test data")

const (
	metricsDoc = "../docs/reference/metrics.md"
	alertsDoc  = "../docs/troubleshooting.md"
	alertsFile = "../deploy/prometheus/alerts.yaml"
	dashboard  = "../deploy/grafana/sema.json"
	tableStart = "<!-- begin: made by go test ./cluster -run TestDocumentedMetrics -update -->\n"
	tableEnd   = "<!-- end -->"
)

// exportedMetrics returns the metrics of a leader and of a follower.
func exportedMetrics(t *testing.T) (leader, follower map[string]*dto.MetricFamily) {
	t.Helper()
	testutil.Slow(t)
	inVirtualTime(t, func(t *testing.T) {
		config := pkitest.New(t).Config(nil)
		s := metricsHarness{registries: map[string]*prometheus.Registry{}}
		s.harness = startDiskHarness(t, 2, func(c *cluster.Config) {
			s.register(c)
			c.Host.WrapDisk = nil // a wrapped disk has no metrics of its space
			c.MetricsLocks = map[string]int{"leader": 1}
			c.TLS = config
			c.PeerTLS = func() *tls.Config { return config }
		})
		testutil.Until(t, "the periodic metrics are available", func() bool {
			leader = s.families(s.leader().ID())
			follower = s.families(s.follower().ID())
			return leader["sema_overdue_holds"] != nil && leader["sema_log_store_bytes"] != nil && follower["sema_log_store_bytes"] != nil &&
				leader["sema_disk_free_bytes"] != nil && follower["sema_disk_free_bytes"] != nil && leader["sema_lock_holders"] != nil
		})
	})
	if t.Failed() {
		t.FailNow()
	}
	return leader, follower
}

// The table in docs/reference/metrics.md must list exactly the metrics that a node exports.
func TestDocumentedMetrics(t *testing.T) {
	t.Parallel()
	leader, follower := exportedMetrics(t)
	var b strings.Builder
	b.WriteString("| metric | type | labels | meaning |\n| --- | --- | --- | --- |\n")
	for _, name := range slices.Sorted(maps.Keys(leader)) {
		f := leader[name]
		labels := map[string][]string{}
		for _, m := range f.GetMetric() {
			for _, l := range m.GetLabel() {
				if !slices.Contains(labels[l.GetName()], l.GetValue()) {
					labels[l.GetName()] = append(labels[l.GetName()], l.GetValue())
				}
			}
		}
		var names []string
		for _, label := range slices.Sorted(maps.Keys(labels)) {
			switch values := slices.Sorted(slices.Values(labels[label])); label {
			case "method", "code", "version", "go", "from", "name":
				names = append(names, "`"+label+"`")
			default:
				names = append(names, "`"+label+"`: "+strings.Join(values, ", "))
			}
		}
		help := f.GetHelp()
		if follower[name] == nil {
			help += " †"
		}
		fmt.Fprintf(&b, "| `%s` | %s | %s | %s |\n", name, strings.ToLower(f.GetType().String()), strings.Join(names, "; "), help)
	}
	data, err := os.ReadFile(metricsDoc)
	if err != nil {
		t.Fatal(err)
	}
	before, rest, found := strings.Cut(string(data), tableStart)
	_, after, ended := strings.Cut(rest, tableEnd)
	if !found || !ended {
		t.Fatalf("%s lacks the table's markers", metricsDoc)
	}
	want := before + tableStart + b.String() + tableEnd + after
	if want == string(data) {
		return
	}
	if !*update {
		t.Fatalf("%s is out of date: run go test ./cluster -run TestDocumentedMetrics -update", metricsDoc)
	}
	if err := os.WriteFile(metricsDoc, []byte(want), 0o644); err != nil {
		t.Fatal(err)
	}
}

var metricName = regexp.MustCompile(`\b(sema|go|process)_[a-z0-9_]+`)

// unknownMetrics returns the metrics in a PromQL expression that are not exported.
func unknownMetrics(expr string, exports map[string]*dto.MetricFamily) (names []string) {
	for _, name := range metricName.FindAllString(expr, -1) {
		base := name
		for _, suffix := range []string{"_bucket", "_sum", "_count"} {
			if f := exports[strings.TrimSuffix(name, suffix)]; f != nil && f.GetType() == dto.MetricType_HISTOGRAM {
				base = strings.TrimSuffix(name, suffix)
			}
		}
		if strings.HasPrefix(name, "sema_") && exports[base] == nil {
			names = append(names, name)
		}
	}
	return names
}

type alertRule struct {
	Alert       string            `yaml:"alert"`
	Expr        string            `yaml:"expr"`
	For         string            `yaml:"for"`
	Labels      map[string]string `yaml:"labels"`
	Annotations map[string]string `yaml:"annotations"`
}

// Every alert must use existing metrics, have a summary, and link to a section that gives its cause and
// fix. The tests in cmd/semanode check when alerts fire.
func TestAlertsUseExportedMetricsAndHaveRunbooks(t *testing.T) {
	testutil.SkipRace(t)
	t.Parallel()
	leader, _ := exportedMetrics(t)
	data, err := os.ReadFile(alertsFile)
	if err != nil {
		t.Fatal(err)
	}
	var file struct {
		Groups []struct {
			Name  string      `yaml:"name"`
			Rules []alertRule `yaml:"rules"`
		} `yaml:"groups"`
	}
	read := yaml.NewDecoder(bytes.NewReader(data))
	read.KnownFields(true)
	if err := read.Decode(&file); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(alertsDoc)
	if err != nil {
		t.Fatal(err)
	}
	n := 0
	for _, g := range file.Groups {
		for _, r := range g.Rules {
			n++
			if bad := unknownMetrics(r.Expr, leader); len(bad) > 0 || r.Expr == "" {
				t.Errorf("%s uses unknown metrics %v", r.Alert, bad)
			}
			if r.Annotations["summary"] == "" || r.Labels["severity"] == "" {
				t.Errorf("%s has no summary or no severity", r.Alert)
			}
			if want := "docs/troubleshooting.md#" + strings.ToLower(r.Alert); !strings.HasSuffix(r.Annotations["runbook_url"], want) {
				t.Errorf("%s links to %q, want …%s", r.Alert, r.Annotations["runbook_url"], want)
			}
			_, section, found := strings.Cut(string(text), "\n### "+r.Alert+"\n")
			section, _, _ = strings.Cut(section, "\n### ")
			if !found || !strings.Contains(section, "**Cause.**") || !strings.Contains(section, "**Fix.**") {
				t.Errorf("%s has no section with cause and fix in %s", r.Alert, alertsDoc)
			}
		}
	}
	if n == 0 {
		t.Error("there are no alerts")
	}
}

// Alertmanager routes by namespace on shared platforms, so no aggregation or join may drop that label.
func TestAlertsKeepNamespace(t *testing.T) {
	data, err := os.ReadFile(alertsFile)
	testutil.Must(t, err)
	grouping := regexp.MustCompile(`\b(by|on|sum|min|max|avg|count) ?\([^)]*\)`)
	for _, clause := range grouping.FindAllString(string(data), -1) {
		if !strings.Contains(clause, "(namespace, ") {
			t.Errorf("%q drops the namespace label", clause)
		}
	}
}

func TestDashboardUsesExportedMetrics(t *testing.T) {
	testutil.SkipRace(t)
	t.Parallel()
	leader, _ := exportedMetrics(t)
	data, err := os.ReadFile(dashboard)
	if err != nil {
		t.Fatal(err)
	}
	type panel struct {
		ID         int            `json:"id"`
		Type       string         `json:"type"`
		Title      string         `json:"title"`
		GridPos    map[string]int `json:"gridPos"`
		Datasource map[string]any `json:"datasource"`
		Targets    []struct {
			Expr  string `json:"expr"`
			RefID string `json:"refId"`
		} `json:"targets"`
	}
	var d struct {
		Title         string  `json:"title"`
		UID           string  `json:"uid"`
		SchemaVersion int     `json:"schemaVersion"`
		Panels        []panel `json:"panels"`
	}
	if err := json.Unmarshal(data, &d); err != nil {
		t.Fatal(err)
	}
	if d.Title == "" || d.UID == "" || d.SchemaVersion < 36 || len(d.Panels) == 0 {
		t.Errorf("incomplete dashboard: title %q, uid %q, schema %d, %d panels", d.Title, d.UID, d.SchemaVersion, len(d.Panels))
	}
	ids := map[int]bool{}
	for _, p := range d.Panels {
		if ids[p.ID] || p.Title == "" || p.GridPos["w"] == 0 || p.GridPos["x"]+p.GridPos["w"] > 24 {
			t.Errorf("panel %d (%q) has a duplicate ID, no title or an invalid position", p.ID, p.Title)
		}
		ids[p.ID] = true
		if p.Type == "row" {
			continue
		}
		if len(p.Targets) == 0 || p.Datasource["type"] != "prometheus" {
			t.Errorf("panel %q has no Prometheus query", p.Title)
		}
		for _, target := range p.Targets {
			if bad := unknownMetrics(target.Expr, leader); len(bad) > 0 || target.Expr == "" || target.RefID == "" {
				t.Errorf("panel %q uses unknown metrics %v", p.Title, bad)
			}
		}
	}
}
