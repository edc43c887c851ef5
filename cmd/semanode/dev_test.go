package main

import (
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/semanode/sema/cmd/semanode/internal/connect"
	"github.com/semanode/sema/internal/lib/network/loopback"
)

// The commands that semanode dev suggests work as printed, and dev removes its state on exit.
func TestDevSuggestsWorkingCommands(t *testing.T) {
	t.Parallel()
	temp := dataDir(t)
	p := startEnv(t, []string{"TMPDIR=" + temp, "SEMANODE_TLS_CA=ca.pem"}, "dev", "--nodes", "1", "--port", "0")
	endpoints := awaitDev(t, p)
	text := p.stdout.String()
	if len(contents(t, temp)) == 0 {
		t.Error("dev does not store its state in $TMPDIR")
	}
	expectContains(t, text, "\n  unset SEMANODE_TLS_CA\n")
	expectContains(t, text, "The default endpoint "+connect.DefaultEndpoint, "\n  export SEMANODE_ENDPOINTS="+endpoints+"\n")
	tries := regexp.MustCompile(`(?m)^  semanode (.+)$`).FindAllStringSubmatch(text, -1)
	codes := map[string]int{"acquire printer --owner bob": exitBusy}
	for _, try := range tries {
		if !strings.HasSuffix(try[1], " --endpoints "+endpoints) {
			t.Fatalf("wrong endpoints in %s", try[0])
		}
		args := strings.Fields(try[1])
		command, _, _ := strings.Cut(try[1], " --endpoints")
		if r := semanode(t, args...); r.code != codes[command] || r.stdout == "" {
			t.Errorf("%s: %+v", try[0], r)
		}
	}
	if len(tries) < 5 {
		t.Errorf("want at least 5 suggested commands in\n%s", text)
	}
	p.signal(syscall.SIGINT)
	if r := p.result(); r.code != exitOK || r.portableStderr() != "" {
		t.Errorf("after Ctrl-C: %+v", r)
	}
	if left, err := os.ReadDir(temp); err != nil || len(left) != 0 {
		t.Errorf("dev left %v behind, %v", left, err)
	}
}

func TestDevPort(t *testing.T) {
	t.Parallel()
	addr := loopback.FreeAddr()
	_, port, _ := net.SplitHostPort(addr)
	p, _ := startDev(t, "--nodes", "1", "--port", port)
	p.waitForStdout("semanode list --endpoints " + addr + "\n")
	semanode(t, "list", "--endpoints", addr).mustSucceed(t)
	expectContains(t, semanode(t, "dev", "--nodes", "1", "--port", port).mustFail(t, exitFailed), "port "+port+" is in use")
	expectContains(t, semanode(t, "dev", "--port", "65535").mustFail(t, exitUsage), "port")

	// Kubernetes sets this variable in every pod that can see a service named semanode. If dev read it, it would report
	// an invalid port first. The invalid number of nodes keeps dev from listening on the default port.
	inPod := startEnv(t, []string{"SEMANODE_PORT=tcp://" + addr}, "dev", "--nodes", "0")
	expectContains(t, inPod.result().mustFail(t, exitUsage), `invalid nodes "0"`)
}

// With --data-dir, a restarted cluster keeps its locks and its number of nodes.
func TestDevKeepsItsState(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(dataDir(t), "dev")
	p, endpoints := startDev(t, "--nodes", "2", "--data-dir", dir)
	expectContains(t, p.stdout.String(), "\n  n2  ", "State is kept in "+dir)
	_, mine := shell{t, endpoints}.json("acquire", "a", "--timeout", "1h")
	p.stop()
	before := contents(t, dir)
	expectContains(t, semanode(t, "dev", "--port", "0", "--nodes", "3", "--data-dir", dir).mustFail(t, exitUsage), dir+" contains a cluster of 2 nodes, not 3", "omit --nodes")
	expectContains(t, semanode(t, "dev", "--port", "0", "--data-dir", filepath.Join(dir, "n1")).mustFail(t, exitUsage), "is the data directory of a single node")
	expectUnchanged(t, before, contents(t, dir))

	_, endpoints = startDev(t, "--data-dir", dir)
	if n := strings.Count(endpoints, ","); n != 1 {
		t.Errorf("%d nodes restarted, want 2", n+1)
	}
	if _, held := (shell{t, endpoints}).json("get", "a"); held["holderToken"] != mine["token"] {
		t.Errorf("lock %v is %v after the restart", mine, held)
	}
	expectContains(t, semanode(t, "dev", "--port", "0", "--data-dir", dir).mustFail(t, exitFailed), "node n1: ", "address already in use")
}

// semanode dev rejects a directory that contains nodes of another cluster.
func TestDevRejectsAnotherClustersDirectory(t *testing.T) {
	t.Parallel()
	dir := stoppedNodeDir(t)
	before := contents(t, dir)
	expectContains(t, semanode(t, "dev", "--port", "0", "--data-dir", filepath.Dir(dir)).mustFail(t, exitFailed), "node n1: ", "belongs to the cluster")
	expectUnchanged(t, before, contents(t, dir))
}
