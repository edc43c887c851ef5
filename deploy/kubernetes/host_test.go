package kubernetes_test

import (
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/deploy/internal/kubetest"
	"github.com/semanode/sema/transport/tlsfiles"
)

const overlay = "deploy/kubernetes/example/kustomization.yaml"

// host runs the procedures of README.md.
type host struct {
	*kubetest.Host
	t     *testing.T
	began time.Time
}

func newHost(t *testing.T) *host {
	return &host{Host: kubetest.NewHost(t), t: t, began: time.Now()}
}

// readme returns the commands in a section of README.md, as one string per code block.
func (h *host) readme(section string) []string {
	h.t.Helper()
	return h.Commands("deploy/kubernetes/README.md", section)
}

// done logs the end of a step.
func (h *host) done(step string) {
	h.t.Helper()
	h.t.Logf("%5.1f s  %s", time.Since(h.began).Seconds(), step)
}

// install installs the manifests on the host, without the components that need other software.
func (h *host) install() {
	h.t.Helper()
	h.Edit(overlay, "  - ../components/cert-manager\n", "", "  - ../components/monitoring\n", "")
	h.CreateNamespace()
	h.Run(h.readme("Certificates without cert-manager")[0])
	h.Run(strings.TrimPrefix(h.readme("Install with kustomize")[0], "kubectl create namespace sema\n"))
	h.done("installed")
}

func (h *host) startLoad() *kubetest.Load {
	h.t.Helper()
	credentials := kubetest.Credentials(h.t, tlsfiles.Config{
		Use: tlsfiles.Client, CA: h.Path("ca.pem"), Cert: h.Path("jobs.pem"), Key: h.Path("jobs-key.pem"),
	})
	return kubetest.StartLoad(h.t, client.Config{Endpoints: []string{"semanode.sema.svc:7362"}, Credentials: credentials}, "")
}

// semanode runs a command in a pod, and returns its output.
func (h *host) semanode(pod, args string) string {
	h.t.Helper()
	return h.Run("kubectl -n sema exec " + pod + " -- semanode " + args)
}

// field returns a field of a Kubernetes object.
func (h *host) field(object, path string) string {
	h.t.Helper()
	return h.Run("kubectl -n sema get " + object + " -o 'jsonpath={" + path + "}'")
}

func (h *host) upgrade() {
	h.t.Helper()
	h.Run(h.readme("Upgrade the StatefulSet")[0])
}

// wantUpgradeRefused pastes the documented upgrade into a shell, and checks that it fails without changing anything.
func (h *host) wantUpgradeRefused(reason string) {
	h.t.Helper()
	before := h.field("statefulset/semanode", ".metadata.generation")
	out, err := h.Paste(h.readme("Upgrade the StatefulSet")[0])
	if err == nil || !strings.Contains(out, reason) {
		h.t.Fatalf("the upgrade returned %v, want a failure with %q:\n%s", err, reason, out)
	}
	if h.field("statefulset/semanode", ".metadata.generation") != before {
		h.t.Fatalf("the upgrade failed, but changed the StatefulSet:\n%s", out)
	}
	h.t.Log(out)
}

// wantPods checks that there are n nodes, all of them voters with the given image tag.
func (h *host) wantPods(n int, tag string) {
	h.t.Helper()
	images := h.field("pods -l app.kubernetes.io/name=semanode", ".items[*].spec.containers[0].image")
	if want := strings.Repeat("registry.example.com/semanode:"+tag+" ", n); images+" " != want {
		h.t.Fatalf("the pods have the images %s, want %s", images, want)
	}
	h.AwaitVoters(n)
}

// scaleDown shrinks the cluster from five nodes to three, and waits until the pods are gone.
func (h *host) scaleDown() {
	h.t.Helper()
	h.Edit(overlay, "count: 5", "count: 3")
	h.Run(h.readme("Scale the StatefulSet")[1])
	h.AwaitVoters(3)
	h.done("scaled down")
}

// wantSaved checks that a backup file contains a lock.
func (h *host) wantSaved(file, lock string) {
	h.t.Helper()
	if out := h.Run("semanode snapshot inspect --holds " + file); !strings.Contains(out, "\n"+lock+" ") {
		h.t.Fatalf("%s lacks the lock %s:\n%s", file, lock, out)
	}
}
