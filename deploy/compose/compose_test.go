package compose_test

import (
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema/deploy/internal/dockertest"
)

// TestLocksSurviveUpgradeAndFailures upgrades a cluster and then kills, pauses and disconnects its
// containers. Meanwhile, a job holds one lock throughout, and clients on the host compete for another.
func TestLocksSurviveUpgradeAndFailures(t *testing.T) {
	command := []string{"docker-compose"} // Debian's version is the oldest that must work
	if _, err := exec.LookPath(command[0]); err != nil {
		command = []string{"docker", "compose"}
	}
	p := newProject(t, command...)
	p.compose("up", "-d", "cert-nodes", "cert-client", "prometheus")
	p.withOldNodes().compose("up", "-d", "--no-deps", "n1", "n2", "n3")
	c := p.client()
	p.leader(c)
	job := p.startJob(c)
	contenders := p.startContenders()

	leader := "n1"
	for _, event := range []struct {
		name  string
		limit time.Duration // longest allowed time without a grant; generous for a busy machine
		cause func()
		end   func()
	}{
		{"rolling upgrade", 5 * time.Second, func() {
			for _, node := range []string{"n1", "n2", "n3"} {
				p.compose("up", "-d", "--no-deps", node)
				p.ready(node)
			}
		}, nil},
		{"the leader is killed", 5 * time.Second,
			func() { p.docker("kill", leader) },
			func() { p.docker("start", leader) }},
		{"the leader is paused", 5 * time.Second,
			func() { p.docker("pause", leader) },
			func() { p.docker("unpause", leader) }},
		{"the leader is disconnected", 5 * time.Second,
			func() { dockertest.Docker(t, "network", "disconnect", p.network(), p.container(leader)) },
			func() {
				dockertest.Docker(t, "network", "connect", "--alias", leader, p.network(), p.container(leader))
			}},
		{"all nodes are killed and restart with new addresses", 20 * time.Second, p.killAndMove, nil},
	} {
		began := time.Now()
		leader = p.leader(c)
		contenders.reset()
		event.cause()
		contenders.awaitProgress()
		if event.end != nil {
			event.end()
			p.ready(leader)
			contenders.awaitProgress()
		}
		longest := contenders.longest()
		t.Logf("%s: %.2f s without a grant; %.1f s in total", event.name, longest.Seconds(), time.Since(began).Seconds())
		if longest > event.limit {
			t.Errorf("%s: no grant for %v, want at most %v", event.name, longest, event.limit)
		}
		job.checkHeld(c)
	}
	p.awaitMonitoring()
	for line := range strings.Lines(p.compose("logs", "n1", "n2", "n3")) {
		if strings.Contains(line, "[ERROR]") {
			t.Errorf("a node logged an error that requires no action: %s", line)
		}
	}
}
