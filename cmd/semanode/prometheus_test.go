//go:build unix

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/lib/network/loopback"
	"github.com/semanode/sema/internal/testutil"
)

const (
	alertsFile    = "../../deploy/prometheus/alerts.yaml"
	alertsTests   = "../../deploy/prometheus/alerts_test.yaml"
	dashboardFile = "../../deploy/grafana/sema.json"
)

// findPrometheusProgram returns the path of prometheus or promtool, or skips the test.
func findPrometheusProgram(t *testing.T, program string) string {
	t.Helper()
	testutil.Long(t)
	path, err := exec.LookPath(program)
	if err != nil {
		testutil.Missing(t, "PROMETHEUS", "%s is not installed (apt-get install prometheus)", program)
	}
	return path
}

// The alert rules are valid, and fire exactly when they should.
func TestPrometheusRules(t *testing.T) {
	t.Parallel()
	promtool := findPrometheusProgram(t, "promtool")
	for _, args := range [][]string{{"check", "rules", alertsFile}, {"test", "rules", alertsTests}} {
		if out, err := exec.CommandContext(t.Context(), promtool, args...).CombinedOutput(); err != nil {
			t.Errorf("promtool %s: %v\n%s", strings.Join(args, " "), err, out)
		}
	}
	tests, err := os.ReadFile(alertsTests)
	must(t, err)
	rules, err := os.ReadFile(alertsFile)
	must(t, err)
	for line := range strings.Lines(string(rules)) {
		name, found := strings.CutPrefix(strings.TrimSpace(line), "- alert: ")
		if !found {
			continue
		}
		if !strings.Contains(string(tests), "- alertname: "+name+"\n") || !strings.Contains(string(tests), "{alertname: "+name+",") {
			t.Errorf("%s needs both a firing and a non-firing test in %s", name, alertsTests)
		}
	}
}

// Prometheus scrapes a real cluster: every dashboard panel has data, no alert fires, and a killed node
// raises one.
func TestDashboardAndAlertsOnRealCluster(t *testing.T) {
	t.Parallel()
	binary := findPrometheusProgram(t, "prometheus")
	c := newNodes(t, 3, "--metrics-locks", "turn=0,leader=1")
	for range c.processes {
		c.metrics = append(c.metrics, loopback.FreeAddr())
	}
	c.startAll()
	p := startPrometheus(t, binary, c.metrics)
	cl := c.client()
	leader := c.leader(cl)
	_, err := cl.Acquire(testContext(t), "leader", "replica", time.Hour)
	must(t, err)
	startPrometheusLoad(t, cl)
	p.checkDashboard(t)
	p.checkNoAlerts(t)

	victim := (leader + 1) % len(c.processes)
	c.processes[victim].kill()
	want := alert{Name: "SemaNodeDown", Instance: c.metrics[victim], State: "pending"}
	testutil.Until(t, "SemaNodeDown is pending", func() bool { return slices.Contains(p.alerts(t), want) })
}

// startPrometheusLoad makes every kind of call that the dashboard shows, until the test ends.
func startPrometheusLoad(t *testing.T, cl *client.Client) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error)
	const workers = 3
	for i := range workers {
		s := cl.Fork().(sema.Waiter)
		go func() { done <- ignoreEnd(ctx, cycles(ctx, cl, s, "worker-"+strconv.Itoa(i))) }()
	}
	t.Cleanup(func() {
		cancel()
		for range workers {
			if err := <-done; err != nil {
				t.Errorf("load: %v", err)
			}
		}
	})
}

// cycles repeatedly waits for a contended lock and renews a lock that does not exist, until ctx is
// done.
func cycles(ctx context.Context, cl *client.Client, s sema.Waiter, owner string) error {
	pace := time.NewTicker(5 * time.Millisecond)
	defer pace.Stop()
	for {
		if _, err := s.AcquireWait(ctx, "turn", owner, time.Minute, nil); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-pace.C:
		}
		if err := s.Release(ctx, "turn"); err != nil {
			return err
		}
		if _, err := cl.TouchToken(ctx, "free", 1); !errors.Is(err, sema.ErrNotHeld) {
			return fmt.Errorf("touch of a free lock: %w", err)
		}
	}
}

// ignoreEnd returns err, or nil if ctx is done.
func ignoreEnd(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// prometheusServer is a running Prometheus.
type prometheusServer struct{ addr string }

// The timeout of a scrape cannot exceed its interval, so a shorter interval fails on a busy machine.
const scrapeConfig = `
global: {scrape_interval: 2s, scrape_timeout: 2s, evaluation_interval: 200ms}
rule_files: [%q]
scrape_configs: [{job_name: sema, static_configs: [{targets: [%s]}]}]
`

// startPrometheus starts a Prometheus that scrapes nodes, and waits until it is ready. A wrapper shell
// kills it when its stdin closes, even if the test process crashes.
func startPrometheus(t *testing.T, binary string, nodes []string) *prometheusServer {
	t.Helper()
	rules, err := filepath.Abs(alertsFile)
	must(t, err)
	dir := t.TempDir()
	config := filepath.Join(dir, "prometheus.yml")
	must(t, os.WriteFile(config, fmt.Appendf(nil, scrapeConfig, rules, strings.Join(nodes, ", ")), 0o600))
	p := &prometheusServer{addr: loopback.FreeAddr()}
	var log testutil.Buffer
	cmd := exec.Command("sh", "-c", `"$@" & pid=$!; read -r _; kill -9 $pid; wait $pid`, "sh", binary,
		"--config.file="+config, "--storage.tsdb.path="+filepath.Join(dir, "data"), "--web.listen-address="+p.addr)
	cmd.Stdout, cmd.Stderr = &log, &log
	in, err := cmd.StdinPipe()
	must(t, err)
	must(t, cmd.Start())
	t.Cleanup(func() {
		in.Close()
		_ = cmd.Wait() // fails because Prometheus was killed
		if t.Failed() {
			t.Logf("prometheus:\n%s", log.String())
		}
	})
	testutil.Until(t, "Prometheus is ready", func() bool {
		resp, err := http.Get("http://" + p.addr + "/-/ready")
		if err != nil {
			return false
		}
		resp.Body.Close()
		return resp.StatusCode == http.StatusOK
	})
	return p
}

// get requests data from the HTTP API.
func (p *prometheusServer) get(t *testing.T, path string, query url.Values, data any) error {
	t.Helper()
	req, err := http.NewRequestWithContext(testContext(t), http.MethodGet, "http://"+p.addr+"/api/v1/"+path+"?"+query.Encode(), nil)
	must(t, err)
	resp, err := http.DefaultClient.Do(req)
	must(t, err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	must(t, err)
	response := struct {
		Status, Error string
		Data          any
	}{Data: data}
	if err := json.Unmarshal(body, &response); err != nil {
		return fmt.Errorf("%s: %w: %.200s", path, err, body)
	}
	if response.Status != "success" {
		return errors.New(response.Error)
	}
	return nil
}

// hasData reports whether a panel's query has data for the last 30 seconds. It uses a range query, as
// Grafana does.
func (p *prometheusServer) hasData(t *testing.T, expr string) (bool, error) {
	t.Helper()
	now := time.Now().Unix()
	var found struct {
		Result []struct{ Values [][2]any }
	}
	if err := p.get(t, "query_range", url.Values{"query": {expr}, "step": {"1"},
		"start": {strconv.FormatInt(now-30, 10)}, "end": {strconv.FormatInt(now, 10)}}, &found); err != nil {
		return false, err
	}
	for _, series := range found.Result {
		for _, v := range series.Values {
			n, err := strconv.ParseFloat(fmt.Sprint(v[1]), 64)
			if err != nil {
				return false, err
			}
			if !math.IsNaN(n) {
				return true, nil
			}
		}
	}
	return false, nil
}

// checkDashboard checks that every query of the dashboard has data, with variables substituted as in Grafana.
func (p *prometheusServer) checkDashboard(t *testing.T) {
	t.Helper()
	var d struct {
		Templating struct {
			List []struct{ Name, Type, Definition string }
		}
		Panels []struct {
			Title   string
			Targets []struct{ Expr string }
		}
	}
	data, err := os.ReadFile(dashboardFile)
	must(t, err)
	must(t, json.Unmarshal(data, &d))
	// The steps of subqueries are adapted to the fast scrapes of this test.
	fill := []string{"$__rate_interval", "20s", ":15s]", ":1s]"}
	for _, v := range d.Templating.List {
		if v.Type == "query" {
			fill = append(fill, "$"+v.Name, p.variableValue(t, v.Definition))
		}
	}
	queries := 0
	for _, panel := range d.Panels {
		for _, target := range panel.Targets {
			queries++
			expr := strings.NewReplacer(fill...).Replace(target.Expr)
			if strings.Contains(strings.ReplaceAll(expr, `"$1"`, ""), "$") { // $1 is a group of label_replace
				t.Errorf("%q uses an undefined variable: %s", panel.Title, expr)
			}
			testutil.Until(t, fmt.Sprintf("%q has data: %s", panel.Title, expr), func() bool {
				ok, err := p.hasData(t, expr)
				if err != nil {
					t.Fatalf("%q: %v: %s", panel.Title, err, expr)
				}
				return ok
			})
		}
	}
	if queries == 0 {
		t.Error("the dashboard has no queries")
	}
}

// variableValue returns the only value of a variable that is defined by label_values(metric, label).
func (p *prometheusServer) variableValue(t *testing.T, definition string) (value string) {
	t.Helper()
	inner, ok := strings.CutPrefix(definition, "label_values(")
	metric, label, two := strings.Cut(strings.TrimSuffix(inner, ")"), ", ")
	if !ok || !two {
		t.Fatalf("unsupported variable definition %q", definition)
	}
	testutil.Until(t, definition+" has one value", func() bool {
		var values []string
		must(t, p.get(t, "label/"+label+"/values", url.Values{"match[]": {metric}}, &values))
		if len(values) == 1 {
			value = values[0]
		}
		return len(values) == 1
	})
	return value
}

type alert struct{ Name, Instance, State string }

// alerts returns the alerts that are pending or firing.
func (p *prometheusServer) alerts(t *testing.T) (all []alert) {
	t.Helper()
	var found struct {
		Alerts []struct {
			Labels map[string]string
			State  string
		}
	}
	must(t, p.get(t, "alerts", nil, &found))
	for _, a := range found.Alerts {
		all = append(all, alert{a.Labels["alertname"], a.Labels["instance"], a.State})
	}
	return all
}

// checkNoAlerts waits until all rules have been evaluated, and checks that no alert is active.
func (p *prometheusServer) checkNoAlerts(t *testing.T) {
	t.Helper()
	began := time.Now()
	testutil.Until(t, "all rules have been evaluated", func() bool {
		var found struct {
			Groups []struct {
				Rules []struct {
					Name, Health, LastError string
					LastEvaluation          time.Time
				}
			}
		}
		must(t, p.get(t, "rules", nil, &found))
		for _, g := range found.Groups {
			for _, r := range g.Rules {
				if r.LastError != "" {
					t.Fatalf("%s: %s", r.Name, r.LastError)
				}
				if r.Health != "ok" || r.LastEvaluation.Before(began) {
					return false
				}
			}
		}
		return len(found.Groups) > 0
	})
	// On a busy machine, a scrape can time out, which makes alerts pending until the next one.
	testutil.Eventually(t, "a healthy cluster raises no alert", func() error {
		for _, a := range p.alerts(t) {
			if a.Name != "SemaDiskSlow" { // can be true on machines that run other tests
				return fmt.Errorf("got %+v", a)
			}
		}
		return nil
	})
}
