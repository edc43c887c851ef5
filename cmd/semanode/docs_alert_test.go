//go:build unix

package main

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema/internal/network/loopback"
	"github.com/semanode/sema/internal/testutil"
)

// The locks that the documented alert expects.
const (
	alertLeader = "scheduler/leader"
	alertShards = 64
)

func alertShard(i int) string { return fmt.Sprint("feeds/shards/", i) }

// newAlertRecipe returns a cluster in which the leader and all shards are held.
func newAlertRecipe(t *testing.T) recipe {
	t.Helper()
	needPrograms(t, "bash", "jq")
	r := newRecipe(t)
	r.locks.acquire(alertLeader)
	r.locks.acquire(alertLeader + "-of-another-service")
	for i := range alertShards {
		r.locks.acquire(alertShard(i))
	}
	return r
}

// alertFile returns the path of the file that the documented script writes.
func (r recipe) alertFile() string { return filepath.Join(r.dir, "locks.prom") }

// checkLocks runs the documented script, and reports whether it has succeeded.
func (r recipe) checkLocks() bool {
	r.t.Helper()
	script := strings.ReplaceAll(r.block("metrics.md", alertLeader), "/var/lib/prometheus/node-exporter", r.dir)
	return r.begin(script).result().code == exitOK
}

func (r recipe) readAlertFile() string {
	r.t.Helper()
	text, err := os.ReadFile(r.alertFile())
	must(r.t, err)
	return string(text)
}

// expectAlert checks whether the documented script reports a missing lock.
func (r recipe) expectAlert(when string, want bool) {
	r.t.Helper()
	if !r.checkLocks() {
		r.t.Fatalf("%s: the script has failed", when)
	}
	text := r.readAlertFile()
	missing := strings.Count(text, "} 1\n")
	complete := strings.Count(text, "} 0\n")
	if missing+complete != 2 || (missing == 1) != want {
		r.t.Errorf("%s: want a missing lock: %t, got:\n%s", when, want, text)
	}
}

func TestAlertRecipeDetectsMissingAndExpiredHolders(t *testing.T) {
	r := newAlertRecipe(t)
	sh := shell{t, r.locks.endpoints}
	r.expectAlert("all locks are held", false)
	for _, name := range []string{alertLeader, alertShard(7)} {
		_, err := r.locks.ReleaseToken(testContext(t), name, r.locks.get(name).Token)
		must(t, err)
		r.expectAlert(name+" is free", true)

		_, err = r.locks.Acquire(testContext(t), name, "crashed", 100*time.Millisecond)
		must(t, err)
		testutil.Until(t, name+" has expired", func() bool { return r.locks.get(name).Expired })
		r.expectAlert(name+" has expired", true)
		sh.run("get", name).mustFail(t, exitBusy)
		expectContains(t, sh.run("list", name).mustSucceed(t), name)

		_, err = r.locks.AcquireWait(testContext(t), name, "successor", time.Hour, nil)
		must(t, err)
		r.expectAlert(name+" has a new holder", false)
	}
}

func TestAlertRecipeFailsWhileClusterIsDown(t *testing.T) {
	r := newAlertRecipe(t)
	r.expectAlert("all locks are held", false)
	before := r.readAlertFile()
	must(t, r.locks.node.Close())
	r.env = append(r.env, "SEMANODE_RPC_TIMEOUT="+responseTime.String())
	if r.checkLocks() {
		t.Error("the script has succeeded")
	}
	if after := r.readAlertFile(); after != before {
		t.Errorf("the failed script has changed its file to:\n%s", after)
	}
}

// The real node exporter reads the script's file, and promtool evaluates the documented rules on its samples.
func TestAlertRecipeRulesFire(t *testing.T) {
	promtool := findPrometheusProgram(t, "promtool")
	exporter := findPrometheusProgram(t, "prometheus-node-exporter")
	r := newAlertRecipe(t)
	rules := regexp.MustCompile("(?ms)^```yaml\n(groups:.*?)^```").FindStringSubmatch(pages(t)["metrics.md"])[1]
	must(t, os.WriteFile(filepath.Join(r.dir, "rules.yaml"), []byte(rules), 0o600))
	addr := loopback.FreeAddr()
	r.begin(fmt.Sprintf("exec %s --web.listen-address %s --collector.disable-defaults --collector.textfile --collector.textfile.directory .",
		exporter, addr))

	// A script that runs advances its timestamp by 60 s per minute. One that fails or no longer runs leaves its file as it is.
	const runs, stopped = "0+60x10", "0x10"
	expectFiring := func(when, timestamps, want string) {
		t.Helper()
		test := alertRuleTest(scrapeExporter(t, addr), timestamps, want)
		must(t, os.WriteFile(filepath.Join(r.dir, "test.yaml"), []byte(test), 0o600))
		got := r.begin(promtool + " test rules test.yaml").result()
		if got.code != exitOK {
			t.Errorf("%s: %s%s\n%s", when, got.stdout, got.stderr, test)
		}
	}
	expectFiring("the script has never succeeded", runs, "LockCheckFailing")
	r.expectAlert("all locks are held", false)
	expectFiring("all locks are held", runs, "")
	expectFiring("the script has stopped", stopped, "LockCheckFailing")
	must(t, r.locks.Release(testContext(t), alertShard(7)))
	r.expectAlert("a shard is free", true)
	expectFiring("a shard is free", runs, "LocksMissing")
}

func scrapeExporter(t *testing.T, addr string) string {
	t.Helper()
	var body []byte
	testutil.Eventually(t, "the node exporter responds", func() error {
		resp, err := http.Get("http://" + addr + "/metrics")
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		body, err = io.ReadAll(resp.Body)
		return err
	})
	return string(body)
}

// alertRuleTest returns a test for promtool, in which the script's samples last for ten minutes. The alert named want, if any,
// must then be the only one that fires.
func alertRuleTest(scraped, timestamps, want string) string {
	var series []string
	for _, sample := range regexp.MustCompile(`(?m)^(missing_locks\S*|lock_check_\w+) (.*)$`).FindAllStringSubmatch(scraped, -1) {
		values := sample[2] + "x10"
		if strings.HasPrefix(sample[1], "lock_check_") {
			values = timestamps
		}
		series = append(series, fmt.Sprintf("{series: '%s', values: %s}", sample[1], values))
	}
	firing := ""
	if want != "" {
		firing = fmt.Sprintf(`{labels: '{alertname="%s"}', value: 1}`, want)
	}
	return fmt.Sprintf(`rule_files: [rules.yaml]
tests:
  - interval: 1m
    input_series: [%s]
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 10m, exp_samples: [%s]}
`, strings.Join(series, ", "), firing)
}
