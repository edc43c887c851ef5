// Package kubetest runs the documented commands against Kubernetes, for the tests of the manifests and the chart.
package kubetest

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema/deploy/internal/docpage"
	"github.com/semanode/sema/internal/testutil"
)

// Host is an administrator's machine in the cluster of deploy/with-kubernetes. It runs commands in a temporary
// directory, which is also in the PATH. Its methods expect the StatefulSet semanode in the namespace sema.
type Host struct {
	Registry string // the address from which the cluster pulls all images

	t    *testing.T
	dir  string
	root string // the root of the repository

	ownsNamespace bool
}

// NewHost returns a host with an empty directory. Without a cluster, it skips the test, or fails it if
// $SEMA_REQUIRE_KUBERNETES is set. The test must be in a directory directly below deploy.
func NewHost(t *testing.T) *Host {
	testutil.Slow(t)
	registry := os.Getenv("REGISTRY")
	if registry == "" {
		testutil.Missing(t, "KUBERNETES", "no Kubernetes cluster: try deploy/with-kubernetes")
	}
	root, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	h := &Host{Registry: registry, t: t, dir: t.TempDir(), root: root}
	t.Setenv("PATH", h.dir+":"+os.Getenv("PATH"))
	t.Cleanup(h.deleteNamespace)
	t.Cleanup(h.logClusterIfFailed)
	return h
}

// CreateNamespace creates the namespace sema, which enforces the restricted Pod Security level and is deleted when the
// test ends.
func (h *Host) CreateNamespace() {
	h.t.Helper()
	h.Run("kubectl create namespace sema")
	h.ownsNamespace = true
	h.Run("kubectl label namespace sema pod-security.kubernetes.io/enforce=restricted")
}

func (h *Host) deleteNamespace() {
	if h.ownsNamespace {
		h.Run("kubectl delete namespace sema")
	}
}

func (h *Host) logClusterIfFailed() {
	if !h.t.Failed() {
		return
	}
	out, _ := h.Try(`set +e
		kubectl -n sema get pods -o wide
		kubectl -n sema get events | tail -n 20
		for pod in $(kubectl -n sema get pods -o name); do echo; echo $pod; kubectl -n sema logs --tail 20 $pod; done`)
	h.t.Log(out) // includes the errors
}

// Path returns the absolute path of a file in the host's directory.
func (h *Host) Path(name string) string { return filepath.Join(h.dir, name) }

// Copy copies a directory of the repository to the same relative path on the host.
func (h *Host) Copy(dir string) {
	h.t.Helper()
	if err := os.CopyFS(h.Path(dir), os.DirFS(filepath.Join(h.root, dir))); err != nil {
		h.t.Fatal(err)
	}
}

// Commands returns the commands in a section of a page such as docs/operating/kubernetes.md, as one string per code block.
func (h *Host) Commands(page, section string) []string {
	h.t.Helper()
	return docpage.Commands(h.t, filepath.Join(h.root, page), section)
}

// Run runs commands and returns their output. It fails the test if a command fails.
func (h *Host) Run(commands string) string {
	h.t.Helper()
	out, err := h.Try(commands)
	if err != nil {
		h.t.Fatalf("%s\n%v\n%s", commands, err, out)
	}
	return out
}

// Try runs commands until one fails, and returns their output.
func (h *Host) Try(commands string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "sh", "-ec", commands)
	cmd.Dir = h.dir
	cmd.WaitDelay = time.Second
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// Paste runs commands as an interactive shell would, which continues after a failure. It returns their output and
// the error of the last one.
func (h *Host) Paste(commands string) (string, error) {
	return h.Try("set +e\n" + commands)
}

// Publish builds this checkout, installs semanode on the host, and pushes its image with the given tags.
func (h *Host) Publish(tags ...string) {
	h.t.Helper()
	h.Run(fmt.Sprintf("make -C '%s' build OUT='%s'", h.root, h.Path("semanode")))
	h.Push("semanode", tags...)
}

// Push pushes an image with the given tags, made from a static binary on the host.
func (h *Host) Push(binary string, tags ...string) {
	h.t.Helper()
	h.Run(fmt.Sprintf("go run -C '%s/deploy' ./image -layout '%s' '%s'", h.root, h.Path("image"), h.Path(binary)))
	for _, tag := range tags {
		h.Run(fmt.Sprintf("crane push --insecure image %s/semanode:%s", h.Registry, tag))
	}
}

// Edit applies pairs of old and new text to a file on the host. It fails the test if an old text is missing.
func (h *Host) Edit(name string, replace ...string) {
	h.t.Helper()
	text, err := os.ReadFile(h.Path(name))
	if err != nil {
		h.t.Fatal(err)
	}
	for i := 0; i < len(replace); i += 2 {
		if !strings.Contains(string(text), replace[i]) {
			h.t.Fatalf("%s does not contain %q", name, replace[i])
		}
	}
	edited := strings.NewReplacer(replace...).Replace(string(text))
	if err := os.WriteFile(h.Path(name), []byte(edited), 0o644); err != nil {
		h.t.Fatal(err)
	}
}

// Ready waits until all pods are ready.
func (h *Host) Ready() {
	h.t.Helper()
	h.Run("kubectl -n sema rollout status statefulset/semanode")
}

// Await repeats a command until it succeeds.
func (h *Host) Await(command string) {
	h.t.Helper()
	h.Run("until " + command + "; do sleep 0.5; done")
}

// AwaitVoters waits until the cluster has exactly n members, all of them voters.
func (h *Host) AwaitVoters(n int) {
	h.t.Helper()
	h.Await(fmt.Sprintf(`kubectl -n sema exec semanode-0 -- semanode members | awk 'NR > 1 && $4 == "yes" { n++ } END { exit n != %d || NR != n + 1 }'`, n))
}
