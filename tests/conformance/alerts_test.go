//go:build linux

package conformance

import (
	"encoding/json"
	"flag"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema/tests/conformance/internal/nodes"
	"github.com/semanode/sema/tests/conformance/internal/prometheus"
	"github.com/semanode/sema/tests/conformance/protocol"
)

var alertRules = flag.String("alerts", "", "Prometheus rule file for TestAlerts")

const (
	dashboardFile = "../../deploy/grafana/sema.json"
	errorPanel    = "Errors by code"
	// speedAlert measures the machine instead of the cluster.
	speedAlert = "SemaDiskSlow"
	// A node exports a counter from its first increment, which rate() misses, so the workload must span several scrapes.
	alertRounds = 3
)

// Ordinary use of a healthy cluster raises no alert. Each driver has its own cluster, so that the requests of the others
// cannot dilute its error rate.
func TestAlerts(t *testing.T) {
	if *alertRules == "" {
		t.Skip("no rule file selected: pass -alerts, or see README.md")
	}
	t.Logf("-seed=%d", *seed)
	node := nodeExecutable(t)
	drivers := selectDrivers(t, node)
	if len(drivers) == 0 {
		t.Fatal("no driver selected: pass -drivers=all")
	}
	sc := scenario{run: monitoredUse, target: nodes.Follower, cluster: nodes.Config{Metrics: true}}
	for _, d := range drivers {
		t.Run(d.Name, func(t *testing.T) {
			t.Parallel()
			sc.test(t, node, d)
		})
	}
}

// monitoredUse: callers contend, time out and cancel while Prometheus scrapes the nodes.
func monitoredUse(s *scene) {
	monitor, err := prometheus.Start(s.dir, *alertRules, s.cluster.MetricsAddrs())
	s.must(err)
	defer monitor.Close()
	s.must(monitor.Sync(s.ctx))
	ready := time.Now()

	c := s.newClient()
	for range alertRounds {
		c.takeTurns()
		c.giveUp()
		if c.driver.Supports(protocol.FeatureCancel) {
			cancelAtRandom(0)(s)
		}
		if c.driver.Supports(protocol.FeatureWatch) {
			s.must(c.driver.Watch(s.ctx, c.id))
		}
		s.must(monitor.Sync(s.ctx))
	}

	calls, err := monitor.Query(s.ctx, `sum by (method, code) (sema_calls_total{from="client"}) > 0`)
	s.must(err)
	s.t.Logf("requests: %v", calls)
	s.checkNoAlerts(monitor, ready)
	s.checkErrorPanel(monitor)
}

// takeTurns makes many callers compete for one lock.
func (c *client) takeTurns() {
	c.scene.concurrently(slices.Repeat(c.workers(job, options{}), 3)...)
}

// giveUp makes callers find a lock busy, time out in its queue, and cancel there.
func (c *client) giveUp() {
	holder := c.scene.rival(job).awaitAcquired()
	caller := func() {
		c.acquire(job, options{tryOnce: true}).awaitOutcome(protocol.Busy)
		c.acquire(job, options{wait: time.Second}).awaitOutcome(protocol.Busy)
		if c.driver.Supports(protocol.FeatureCancel) {
			c.acquire(job, options{}).awaitQueued().cancel().awaitOutcome(protocol.Canceled)
		}
	}
	c.scene.concurrently(slices.Repeat([]func(){caller}, workersPerClient)...)
	holder.release()
}

func (s *scene) checkNoAlerts(monitor *prometheus.Server, since time.Time) {
	alerts, err := monitor.Alerts(s.ctx, since)
	s.must(err)
	for _, alert := range alerts {
		if alert.Labels["alertname"] != speedAlert {
			s.t.Errorf("a healthy cluster raised an alert: %v", alert.Labels)
		}
	}
}

func (s *scene) checkErrorPanel(monitor *prometheus.Server) {
	variables := strings.NewReplacer(`"$job"`, `"sema"`, "$__rate_interval", "5m")
	shown, err := monitor.Query(s.ctx, "("+variables.Replace(s.panelQuery(errorPanel))+") > 0")
	s.must(err)
	if len(shown) > 0 {
		s.t.Errorf("the panel %q shows errors on a healthy cluster: %v", errorPanel, shown)
	}
}

// panelQuery returns the only query of a dashboard panel.
func (s *scene) panelQuery(title string) string {
	type panel struct {
		Title   string
		Targets []struct{ Expr string }
	}
	var dashboard struct{ Panels []panel }
	text, err := os.ReadFile(dashboardFile)
	s.must(err)
	s.must(json.Unmarshal(text, &dashboard))
	i := slices.IndexFunc(dashboard.Panels, func(p panel) bool { return p.Title == title && len(p.Targets) == 1 })
	if i < 0 {
		s.failf("the dashboard has no panel %q with one query", title)
	}
	return dashboard.Panels[i].Targets[0].Expr
}
