package kubernetes_test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema/deploy/internal/docpage"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/transport/tlsfiles"
)

// TestLifecycle runs the Kubernetes commands in docs/install.md while clients use the cluster.
func TestLifecycle(t *testing.T) {
	h := newHost(t)
	h.publish("v1.0.0", "v1.0.1")
	h.edit("example", "  - ../components/cert-manager\n", "", "  - ../components/monitoring\n", "")

	began := time.Now()
	step := func(what string) { t.Logf("%5.1f s  %s", time.Since(began).Seconds(), what) }

	create, install, _ := strings.Cut(h.docCommands("Kubernetes")[0], "\n")
	h.run(create)
	h.run("kubectl label namespace sema pod-security.kubernetes.io/enforce=restricted")
	h.run(h.docCommands("Certificates without cert-manager")[0])
	h.run(install)
	step("installed")
	clients := startLoad(t, "semanode.sema.svc:7362", tlsfiles.Config{
		Use: tlsfiles.Client, CA: h.path("ca.pem"), Cert: h.path("jobs.pem"), Key: h.path("jobs-key.pem"),
	})
	step("clients started")

	h.job()
	step("job completed")

	h.edit("example", "v1.0.0", "v1.0.1")
	h.run(h.docCommands("Upgrade the StatefulSet")[0])
	step("upgraded")

	more := h.docCommands("Scale the StatefulSet")[0]
	fewer := h.docCommands("Scale the StatefulSet")[1]
	h.run(more)
	h.awaitVoters(5)
	step("scaled up")
	h.run(fewer)
	h.awaitVoters(3)
	step("scaled down")

	lose := h.docCommands("Replace a lost persistent volume")[0]
	remove := h.docCommands("Replace a lost persistent volume")[1]
	h.run(lose)
	h.await(`kubectl -n sema logs semanode-1 | grep -q "waiting to join the cluster"`)
	h.run(remove)
	h.ready()
	h.awaitVoters(3)
	step("lost volume replaced")

	h.run("kubectl drain machine-0 --ignore-daemonsets")
	if out, err := h.try("kubectl drain machine-1 --ignore-daemonsets --timeout 2s"); err == nil {
		t.Errorf("the disruption budget allowed draining two of three nodes:\n%s", out)
	}
	h.run("kubectl uncordon machine-0 machine-1")
	h.ready()
	step("drained")

	leader := h.run("kubectl -n sema exec semanode-0 -- semanode status | awk '$2 == \"leader\" { print $1 }'")
	machine := h.run("kubectl -n sema get pod -o 'jsonpath={.spec.nodeName}' " + leader)
	h.run("ip link set " + machine + " down")
	clients.awaitProgress()
	h.run("ip link set " + machine + " up")
	h.ready()
	step("lost zone recovered")
	clients.stop()

	h.run("kubectl -n sema exec semanode-0 -- semanode acquire kept --owner accounting --timeout 1h")
	majority := h.docCommands("Restore a backup on Kubernetes")
	h.run(majority[0])
	h.run(majority[1])
	h.edit("example", "components:\n", "components:\n  - ../components/restore\n")
	h.run(majority[2])
	h.ready()
	h.edit("example", "  - ../components/restore\n", "")
	h.run(h.docCommands("Upgrade the StatefulSet")[0])
	if hold := h.run("kubectl -n sema exec semanode-1 -- semanode get kept"); !strings.Contains(hold, "accounting") {
		t.Errorf("after the restore the lock is %s, want the owner accounting", hold)
	}
	step("restored")
}

// host runs the documented commands. It has a directory with a copy of the manifests, and an image
// registry.
type host struct {
	t        *testing.T
	dir      string
	registry string
}

func newHost(t *testing.T) *host {
	testutil.Slow(t)
	registry := os.Getenv("REGISTRY")
	if registry == "" {
		testutil.Missing(t, "KUBERNETES", "no Kubernetes cluster: try deploy/with-kubernetes")
	}
	h := &host{t: t, dir: t.TempDir(), registry: registry}
	for _, dir := range []string{"base", "components", "example"} {
		if err := os.CopyFS(h.path("deploy/kubernetes/"+dir), os.DirFS(dir)); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("PATH", h.dir+":"+os.Getenv("PATH"))
	t.Cleanup(func() {
		if t.Failed() {
			out, _ := h.try("kubectl -n sema get pods -o wide; kubectl -n sema get events | tail -n 20; for p in $(kubectl -n sema get pods -o name); do echo; echo $p; kubectl -n sema logs --tail 20 $p; done")
			t.Log(out)
		}
	})
	return h
}

func (h *host) path(name string) string { return filepath.Join(h.dir, name) }

// docCommands returns the commands in a section of docs/install.md, as one string per code block.
func (h *host) docCommands(section string) []string {
	h.t.Helper()
	return docpage.Commands(h.t, "../../docs/install.md", section)
}

// run runs commands and returns their output. It fails the test if a command fails.
func (h *host) run(commands string) string {
	h.t.Helper()
	out, err := h.try(commands)
	if err != nil {
		h.t.Fatalf("%s\n%v\n%s", commands, err, out)
	}
	return out
}

func (h *host) try(commands string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "sh", "-ec", commands)
	cmd.Dir = h.dir
	cmd.WaitDelay = time.Second
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// publish builds an image of this checkout and pushes it with the given tags.
func (h *host) publish(tags ...string) {
	h.t.Helper()
	root, err := filepath.Abs("../..")
	if err != nil {
		h.t.Fatal(err)
	}
	h.run(fmt.Sprintf("make -C '%s' build image-layout OUT='%s' LAYOUT='%s'", root, h.path("semanode"), h.path("image")))
	for _, tag := range tags {
		h.run(fmt.Sprintf("crane push --insecure image %s/semanode:%s", h.registry, tag))
	}
}

// edit applies pairs of old and new text to a kustomization file.
func (h *host) edit(kustomization string, replace ...string) {
	h.t.Helper()
	file := h.path("deploy/kubernetes/" + kustomization + "/kustomization.yaml")
	before, err := os.ReadFile(file)
	if err != nil {
		h.t.Fatal(err)
	}
	after := strings.NewReplacer(replace...).Replace(string(before))
	if after == string(before) {
		h.t.Fatalf("%s has none of %q", file, replace)
	}
	if err := os.WriteFile(file, []byte(after), 0o644); err != nil {
		h.t.Fatal(err)
	}
}

// ready waits until all pods are ready.
func (h *host) ready() {
	h.t.Helper()
	h.run("kubectl -n sema rollout status statefulset/semanode")
}

// await repeats a command until it succeeds.
func (h *host) await(command string) {
	h.t.Helper()
	h.run("until " + command + "; do sleep 0.5; done")
}

// awaitVoters waits until the cluster has exactly n members, all of them voters.
func (h *host) awaitVoters(n int) {
	h.t.Helper()
	h.await(fmt.Sprintf(`kubectl -n sema exec semanode-0 -- semanode members | awk 'NR > 1 && $4 == "yes" { n++ } END { exit n != %d || NR != n + 1 }'`, n))
}

// job runs the example CronJob in another namespace. The job's command also sends a request to the
// service semanode-ready.
func (h *host) job() {
	h.t.Helper()
	script := "#!/busybox sh\necho \"token $SEMA_TOKEN\"\nSEMANODE_ENDPOINTS=semanode-ready.sema.svc:7362 semanode get nightly-backup\n"
	if err := os.WriteFile(h.path("backup.sh"), []byte(script), 0o755); err != nil {
		h.t.Fatal(err)
	}
	h.run(fmt.Sprintf(`cp "$(command -v busybox)" busybox
		tar -cf job.tar busybox backup.sh
		crane append --insecure -b %[1]s/semanode:v1.0.0 -f job.tar -t %[1]s/library/nightly-backup
		kubectl create secret generic sema-client --from-file=ca.crt=ca.pem --from-file=tls.crt=jobs.pem --from-file=tls.key=jobs-key.pem
		kubectl apply -f deploy/kubernetes/example/cronjob.yaml
		kubectl create job --from=cronjob/nightly-backup now
		kubectl wait --for=condition=complete job/now --timeout=1m`, h.registry))
	if log := h.run("kubectl logs job/now"); !regexp.MustCompile(`(?s)token \d+.*nightly-backup`).MatchString(log) {
		h.t.Errorf("the job's log lacks its token or the lock's name:\n%s", log)
	}
}
