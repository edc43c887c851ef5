//go:build unix

package main

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"github.com/semanode/sema/internal/lib/network/loopback"
	"github.com/semanode/sema/internal/testutil"
)

const embeddingGuide = "../../docs/guides/embedding.md"

// readUnindented returns a file's text without tabs.
func readUnindented(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	testutil.Must(t, err)
	return strings.ReplaceAll(string(text), "\t", "")
}

// codeBlocks returns the code blocks of a page that are in the given language and contain text. There must be one.
func codeBlocks(t *testing.T, page, language, text string) (blocks []string) {
	t.Helper()
	for _, match := range regexp.MustCompile("(?s)```"+language+"\n(.*?)```").FindAllStringSubmatch(readUnindented(t, page), -1) {
		if strings.Contains(match[1], text) {
			blocks = append(blocks, match[1])
		}
	}
	if len(blocks) == 0 {
		t.Fatalf("%s has no %s block with %q", page, language, text)
	}
	return blocks
}

// A shell runs commands in a temporary directory, with semanode in its PATH.
type shell struct {
	t   *testing.T
	dir string
	env []string
}

func newShell(t *testing.T) *shell {
	s := &shell{t: t, dir: t.TempDir()}
	s.env = []string{"PATH=" + s.dir + ":" + os.Getenv("PATH")}
	if program := os.Getenv("SEMANODE"); program != "" {
		testutil.Must(t, os.Symlink(program, filepath.Join(s.dir, "semanode")))
	} else {
		s.build("../../cmd/semanode")
	}
	return s
}

// build builds the program in source into the shell's directory.
func (s *shell) build(source string) {
	s.t.Helper()
	if out, err := exec.Command("go", "build", "-C", source, "-buildvcs=false", "-o", s.dir).CombinedOutput(); err != nil {
		s.t.Fatalf("build: %v\n%s", err, out)
	}
}

func (s *shell) run(script string) error {
	cmd := exec.CommandContext(s.t.Context(), "sh", "-ec", script)
	cmd.Dir = s.dir
	cmd.Env = append(os.Environ(), s.env...)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", script, err, out)
	}
	return nil
}

func TestEmbeddingGuideShowsThisCode(t *testing.T) {
	source := readUnindented(t, "locks.go") + readUnindented(t, "../three-nodes/main.go")
	for _, block := range codeBlocks(t, embeddingGuide, "go", "") {
		if !strings.Contains(source, block) {
			t.Errorf("the examples do not contain this excerpt from %s:\n%s", embeddingGuide, block)
		}
	}
}

// The application grows to six replicas, is deployed and shrinks to three, with TLS and without a membership change.
func TestScalingAndDeploymentWithTLS(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	testutil.Must(t, sh.run(codeBlocks(t, "README.md", "sh", "semanode cert")[0]))
	certs := filepath.Join(sh.dir, "certs")
	peers := fmt.Sprintf("n1=%s,n2=%s,n3=%s", loopback.FreeAddr(), loopback.FreeAddr(), loopback.FreeAddr())
	args := []string{"-peers", peers, "-ttl", longTTL.String(), "-certs", certs}
	var voters, clients replicas
	var endpoints []string
	for _, id := range []string{"n1", "n2", "n3"} {
		r := startReplica(t, id, realClock, args...)
		voters = append(voters, r)
		endpoints = append(endpoints, r.grpc)
	}
	voters.awaitRuns(1)

	exports := strings.ReplaceAll(codeBlocks(t, "README.md", "sh", "SEMANODE_TLS_CA")[0], "certs", certs)
	sh.env = append(sh.env, strings.Fields(strings.TrimPrefix(exports, "export"))...)
	sh.env = append(sh.env, "SEMANODE_ENDPOINTS="+strings.Join(endpoints, ","))
	if sh.run("unset SEMANODE_TLS_CERT SEMANODE_TLS_KEY; semanode status --rpc-timeout 1s") == nil {
		t.Error("the nodes accept a client without a certificate")
	}
	for _, id := range []string{"n4", "n5", "n6"} {
		r := startReplicaWithEnv(t, id, realClock, sh.env, args...)
		r.awaitProbe("/readyz", http.StatusOK, "ok")
		clients = append(clients, r)
	}

	gate := codeBlocks(t, embeddingGuide, "sh", "--fault-tolerant")[0]
	for _, r := range voters {
		testutil.Must(t, sh.run(gate))
		r.stop()
		if r == voters[0] && sh.run("semanode status --fault-tolerant --rpc-timeout 1s") == nil {
			t.Error("the check passes while a voter is stopped")
		}
		r.start()
		r.awaitProbe("/readyz", http.StatusOK, "ok")
	}
	clients.awaitRuns(1) // the restarted replicas have queued behind these

	for _, r := range clients {
		r.stop()
	}
	testutil.Must(t, sh.run(gate))
	append(voters, clients...).awaitRuns(1) // also fails if a period ran twice
}

func TestClientReplicaIsNotReadyWithoutCluster(t *testing.T) {
	t.Parallel()
	r := startReplicaWithEnv(t, "n4", realClock, []string{"SEMANODE_ENDPOINTS=" + loopback.FreeAddr()})
	r.awaitProbe("/livez", http.StatusOK, "ok")
	r.awaitProbe("/readyz", http.StatusServiceUnavailable, "no leader")
}

func TestJobsPassUnderChaos(t *testing.T) {
	testutil.Long(t)
	if runtime.GOOS != "linux" {
		t.Skip("semanode chaos needs Linux")
	}
	sh := newShell(t)
	sh.build(".")
	testutil.Must(t, sh.run(codeBlocks(t, "README.md", "sh", "semanode chaos")[0]))
}
