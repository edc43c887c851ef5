//go:build unix

package main

import (
	"io"
	"net/http"
	"os"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

// The functions in this file run the steps of the production checklist for TestDocumentedSecureCluster.

var (
	yamlBlock  = regexp.MustCompile("(?ms)^```yaml\n(.*?)^```")
	jobPattern = regexp.MustCompile(`job=~"([^"]+)"`)
)

// checkMonitoringStep requires that the documented Prometheus job scrapes every node, and that the alerts select that job.
func checkMonitoringStep(doc *docRunner, hosts []*secureHost) {
	t := doc.t
	for _, h := range hosts {
		h.run(doc.block("production.md", "metrics-addr"))
	}

	var config struct {
		RuleFiles []string `yaml:"rule_files"`
		Jobs      []struct {
			Name   string                       `yaml:"job_name"`
			Groups []struct{ Targets []string } `yaml:"static_configs"`
		} `yaml:"scrape_configs"`
	}
	block := yamlBlock.FindStringSubmatch(pages(t)["production.md"])
	if block == nil {
		t.Fatal("production.md has no Prometheus configuration")
	}
	must(t, yaml.Unmarshal([]byte(doc.localize(block[1])), &config))
	if len(config.RuleFiles) != 1 || len(config.Jobs) != 1 || len(config.Jobs[0].Groups) != 1 {
		t.Fatalf("want one rule file, and one job with one list of targets: %+v", config)
	}
	job := config.Jobs[0]

	rules, err := os.ReadFile("../../deploy/prometheus/" + config.RuleFiles[0])
	must(t, err)
	selected := regexp.MustCompile("^(?:" + jobPattern.FindStringSubmatch(string(rules))[1] + ")$")
	if !selected.MatchString(job.Name) {
		t.Errorf("the alerts select the jobs %s, but the documented job is %q", selected, job.Name)
	}

	scraped := map[string]bool{}
	for _, target := range job.Groups[0].Targets {
		expectContains(t, scrapeTarget(t, target), "sema_has_leader")
		scraped[target] = true
	}
	if len(scraped) != len(hosts) {
		t.Errorf("the job has %d distinct targets, want %d", len(scraped), len(hosts))
	}
}

func scrapeTarget(t *testing.T, addr string) string {
	t.Helper()
	req, err := http.NewRequestWithContext(testContext(t), http.MethodGet, "http://"+addr+"/metrics", nil)
	must(t, err)
	req.Close = true
	resp, err := http.DefaultClient.Do(req)
	must(t, err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	must(t, err)
	return string(body)
}

// acquireAsBilling acquires a lock that outlasts the test.
func acquireAsBilling(doc *docRunner, name string) {
	doc.t.Helper()
	endpoints := doc.localize("10.0.0.1:7362,10.0.0.2:7362,10.0.0.3:7362")
	doc.run("semanode acquire " + name + " --ttl 1h --token-file billing.token --tls-ca ca.pem --endpoints " + endpoints)
}

// checkBackupStep replaces the setup's backup with one that has the lock billing/saved. Like a cron job, the command cannot
// use the variables that the setup exported.
func checkBackupStep(doc *docRunner) {
	acquireAsBilling(doc, "billing/saved")
	doc.run(doc.block("production.md", "snapshot save"))
	expectContains(doc.t, doc.run("semanode snapshot inspect sema.backup.1 --holds"), "billing/1")
}

// checkFailureRehearsal acquires billing/unsaved while one node is down.
func checkFailureRehearsal(doc *docRunner, h *secureHost) {
	h.run(doc.block("production.md", "systemctl stop"))
	acquireAsBilling(doc, "billing/unsaved")
	expectContains(doc.t, h.run(doc.block("production.md", "systemctl start")), "leader", "follower")
}

// checkRestoreRehearsal requires that the restored cluster has only the locks of the backup.
func checkRestoreRehearsal(doc *docRunner, hosts []*secureHost) {
	t := doc.t
	if runtime.GOOS != "linux" {
		t.Log(`not rehearsing the restore, which needs "mv -t"`)
		return
	}
	backup := certDir{t, doc.dir}.read("sema.backup")
	for _, h := range hosts {
		h.home.write("sema.backup", backup)
	}
	for _, step := range []string{"systemctl stop", "sema.backup --config", "systemctl start"} {
		for _, h := range hosts {
			h.run(doc.block("backup.md", step))
		}
	}
	waitForHosts(hosts)

	printed := doc.run(doc.block("backup.md", "semanode list"))
	expectContains(t, printed, "leader", "follower", "billing/saved")
	if strings.Contains(printed, "billing/unsaved") {
		t.Errorf("the restored cluster has a lock that was acquired after the backup:\n%s", printed)
	}
}
