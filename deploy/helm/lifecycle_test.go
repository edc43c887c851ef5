package helm_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/deploy/internal/kubetest"
	"github.com/semanode/sema/transport/tlsfiles"
)

// previousRelease is the release from which a rolling upgrade must work.
const previousRelease = "52aee04e"

// TestLifecycle runs the commands in docs/operating/helm.md and the repairs in docs/operating/kubernetes.md, while an application holds
// locks with its access token. It installs the previous release, and upgrades to this checkout as v1.0.1.
//
// Helm, the control plane, the kubelets and the containers are real. The machines are network namespaces, the volumes
// are local directories, and nothing enforces the network policy. The test causes the quarantine by starting a copy of
// a node's data, and loses a volume by deleting its claim.
func TestLifecycle(t *testing.T) {
	h := newHost(t)
	h.Publish("v1.0.1")
	h.pushPreviousRelease()
	h.Run(strings.ReplaceAll(h.installCommand(), "image.tag=v1.0.0", "image.tag=previous"))
	expectContains(t, h.field("pod/semanode-0", ".spec.containers[0].image"), ":previous")
	h.withoutRestarts(func() { h.Run(upgrade + "image.jobsTag=v1.0.1") })
	h.done("installed")

	h.withoutRestarts(h.addApplication)
	h.runApplication()
	clients := h.startLoad()
	h.done("application connected")

	h.withoutRestarts(func() { h.Run(h.docs("Scale")[0]) })
	h.AwaitVoters(5)
	h.done("grown to five")

	h.Run(h.docs("Upgrade")[0])
	if images := h.field("pods -l app.kubernetes.io/name=semanode", ".items[*].spec.containers[0].image"); strings.Count(images, ":v1.0.1") != 5 {
		t.Fatalf("the pods have the images %s, want five with v1.0.1", images)
	}
	clients.AwaitProgress()
	h.done("upgraded")

	h.overrideOnce()
	h.done("check overridden")

	h.ReplaceLostVolume()
	h.AwaitVoters(5)
	clients.AwaitProgress()
	h.done("lost volume replaced")

	h.Quarantine("semanode-0")
	h.RecoverQuarantined("semanode-0")
	h.AwaitVoters(5)
	clients.AwaitProgress()
	h.done("quarantined pod recovered")

	h.withoutRestarts(func() { h.Run(h.docs("Scale")[1]) })
	h.AwaitVoters(3)
	h.SpreadThreePods()
	clients.AwaitProgress()
	h.done("shrunk to three")

	h.rehearseFailure(clients)
	h.done("failure rehearsed")

	h.protectMajority()
	clients.AwaitProgress()
	h.done("majority protected")

	h.rollBackStuckUpgrade()
	clients.AwaitProgress()
	h.done("stuck upgrade rolled back")

	h.Run("kubectl -n sema exec semanode-0 -- semanode acquire saved --owner accounting --timeout 1h")
	h.withoutRestarts(h.backUp)
	clients.AwaitProgress()
	clients.Stop()
	h.done("backed up")

	h.restore()
	expectContains(t, h.Run("kubectl -n sema exec semanode-1 -- semanode get saved"), "accounting")
	h.done("restored")
}

// rehearseFailure requires that a pod stays missing while its node is a voter, which is the condition of the alert
// SemaMemberMissing. The restore later shows that Helm can still change the StatefulSet.
func (h *host) rehearseFailure(clients *kubetest.Load) {
	h.t.Helper()
	steps := h.docs("Rehearse a failure")
	h.Run(steps[0])
	h.Await("kubectl -n sema get events --field-selector reason=FailedCreate | grep -q 'quota: rehearsal'")
	h.wantFailure("kubectl -n sema get pod semanode-2", "NotFound")
	expectContains(h.t, h.Run("kubectl -n sema exec semanode-0 -- semanode members"), "semanode-2")
	clients.AwaitProgress()
	h.Run(steps[1])
}

// asBilling begins a command that uses the application's access token.
const asBilling = "SEMANODE_ENDPOINTS=semanode.sema.svc:7362 SEMANODE_TLS_CA=ca.pem SEMANODE_TOKEN_FILE=billing.token semanode "

// pushPreviousRelease uses a tag of its own, because the machines may have cached the v1.0.0 of another test.
func (h *host) pushPreviousRelease() {
	sources, err := filepath.Abs("../../tests/compat/sources")
	must(h.t, err)
	h.Run(fmt.Sprintf(`'%s' %s release
		CGO_ENABLED=0 go build -C release -trimpath -buildvcs=false -o ../release.bin ./cmd/semanode`, sources, previousRelease))
	h.Push("release.bin", "previous")
}

// addApplication gives the application billing access, and waits until every node accepts its token.
func (h *host) addApplication() {
	h.Run(h.docs("Give an application access")[0])
	for i := range 3 {
		h.Await(fmt.Sprintf("%s list billing/ --endpoints semanode-%d.semanode.sema.svc:7362", asBilling, i))
	}
	h.wantFailure(asBilling+"acquire shipping/order", "denied")
	h.wantFailure(asBilling+"snapshot save all.backup", "denied")
	h.wantFailure("semanode list --endpoints semanode.sema.svc:7362 --tls-ca ca.pem", "not identified")
}

// runApplication acquires a lock from a pod in another namespace, which is configured as the manual shows.
func (h *host) runApplication() {
	page, err := os.ReadFile("../../docs/operating/helm.md")
	must(h.t, err)
	_, example, _ := strings.Cut(string(page), "```yaml\n")
	example, _, _ = strings.Cut(example, "```")
	pod := corev1.Pod{}
	pod.APIVersion = "v1"
	pod.Kind = "Pod"
	pod.Name = "billing"
	must(h.t, yaml.UnmarshalStrict([]byte(example), &pod.Spec))
	pod.Spec.RestartPolicy = corev1.RestartPolicyNever
	pod.Spec.Containers[0].Image = "registry.example.com/semanode:v1.0.1"
	pod.Spec.Containers[0].Args = []string{"lock", "billing/report", "--", "semanode", "version"}
	h.write("application.yaml", toYAML(h.t, pod))

	h.Run("kubectl create namespace billing")
	h.t.Cleanup(func() { h.Run("kubectl delete namespace billing") })
	h.Run(h.docs("Give an application access")[2])
	h.Await("kubectl -n billing get serviceaccount default")
	h.Run(`kubectl -n billing create -f application.yaml
		kubectl -n billing wait '--for=jsonpath={.status.phase}=Succeeded' --timeout=4m pod/billing`)
}

func (h *host) startLoad() *kubetest.Load {
	return kubetest.StartLoad(h.t, client.Config{
		Endpoints:   []string{"semanode.sema.svc:7362"},
		Credentials: kubetest.Credentials(h.t, tlsfiles.Config{Use: tlsfiles.Client, CA: h.Path("ca.pem")}),
		TokenSource: client.TokenFile(h.Path("billing.token")),
	}, "billing/")
}

// overrideOnce overrides the check to stop one of five members. The override stays in the values, but must not apply
// to the same change later.
func (h *host) overrideOnce() {
	const reason = "would have no pod"
	override := h.wantStopped("replicas=4", reason)
	h.Run(upgrade + "replicas=4 --set " + override)
	h.Run("kubectl -n sema wait --for=delete --timeout=4m pod/semanode-4")
	h.Run(upgrade + "replicas=5 --wait")
	expectContains(h.t, h.Run("helm get values semanode -n sema"), "override: skip-")
	h.wantStopped("replicas=4", reason)
}

func (h *host) deployedRevision() string {
	return strings.TrimSpace(h.Run("helm history semanode -n sema | awk '/deployed/ { print $1 }'"))
}

// protectMajority tries changes while one of three nodes is down.
func (h *host) protectMajority() {
	revision := h.deployedRevision()
	generation := h.field("statefulset/semanode", ".metadata.generation")
	h.Quarantine("semanode-0")
	h.wantStopped("podAnnotations.restart=now", "a majority needs 2")
	h.Run(upgrade + "networkPolicy.enabled=false")
	h.Run("helm rollback semanode -n sema " + revision)
	if h.field("statefulset/semanode", ".metadata.generation") != generation {
		h.t.Fatal("the StatefulSet changed while a node was down")
	}
	h.RecoverQuarantined("semanode-0")
	h.AwaitVoters(3)
}

// rollBackStuckUpgrade names a config file that only semanode-2 has, so that the rollout stops at semanode-1. The
// rollback must not restart semanode-2 while semanode-1 is down.
func (h *host) rollBackStuckUpgrade() {
	working := h.field("statefulset/semanode", ".status.updateRevision")
	revision := h.deployedRevision()
	// The hook cannot connect without its certificate, so this leaves a failed revision.
	h.wantFailure(upgrade+"tls.existingSecrets.upgradeCheck=missing,podAnnotations.restart=now", "pre-upgrade hooks failed")
	volume := h.field("pv/"+h.field("pvc/data-semanode-2", ".spec.volumeName"), ".spec.local.path")
	must(h.t, os.WriteFile(filepath.Join(volume, "extra.yaml"), []byte("log-level: info\n"), 0o644))
	h.Run(upgrade + "'extraEnv[0].name=SEMANODE_CONFIG,extraEnv[0].value=/data/extra.yaml'")
	h.Await("kubectl -n sema logs semanode-1 | grep -q extra.yaml")

	h.Run(strings.Replace(h.docs("Roll back")[0], "revision=7", "revision="+revision, 1))
	if got := h.field("pods -l app.kubernetes.io/name=semanode", ".items[*].metadata.labels.controller-revision-hash"); strings.Count(got, working) != 3 {
		h.t.Fatalf("the pods have the revisions %s, want %s", got, working)
	}
	repaired := h.field("pod/semanode-1", `.status.conditions[?(@.type=="Ready")].lastTransitionTime`)
	if replaced := h.field("pod/semanode-2", ".metadata.creationTimestamp"); replaced < repaired {
		h.t.Fatalf("semanode-2 was replaced at %s, before semanode-1 became ready at %s", replaced, repaired)
	}
}

// backUp lets the CronJob take a backup on its schedule, takes two more by hand, and copies the last to the host.
func (h *host) backUp() {
	steps := h.docs("Scheduled backups")
	h.Run(steps[0])
	h.Run(upgrade + "'backup.schedule=* * * * *,backup.keep=1'")
	h.Await("kubectl -n sema get cronjob semanode-backup -o 'jsonpath={.status.lastSuccessfulTime}' | grep -q .")
	h.Run(upgrade + "backup.schedule=@yearly")
	h.Run(steps[1])
	h.Run(steps[1])

	h.Run(fmt.Sprintf(`mkdir bin
		cp "$(command -v busybox)" bin/
		tar -cf busybox.tar bin
		crane append --insecure -f busybox.tar -t %s/library/busybox`, h.Registry))
	out := h.Run(h.docs("Copy a backup from the volume")[0])
	if !strings.Contains(out, "sema.backup.1") || strings.Contains(out, "sema.backup.2") {
		h.t.Errorf("the volume should have one previous backup:\n%s", out)
	}
}

// restore deletes all volumes, and restores the CronJob's backup.
func (h *host) restore() {
	steps := h.docs("Restore")
	common := h.Procedure("Restore a backup on Kubernetes")
	const useScheduledBackup = "backup=sema.backup\n"
	h.Run(steps[0])
	h.Run(useScheduledBackup + common[2])
	h.Run(steps[1])
	h.Run(useScheduledBackup + common[4])
	h.Run(steps[2])
}
