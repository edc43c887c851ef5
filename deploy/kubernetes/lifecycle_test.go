package kubernetes_test

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/semanode/sema/deploy/internal/kubetest"
)

// TestLifecycle runs the routine procedures of README.md while clients use the cluster.
func TestLifecycle(t *testing.T) {
	h := newHost(t)
	h.Copy("deploy/kubernetes")
	h.Publish("v1.0.0", "v1.0.1")
	h.install()
	clients := h.startLoad()
	h.runJob()

	h.Edit(overlay, "count: 3", "count: 5")
	h.Run(h.readme("Scale the StatefulSet")[0])
	h.AwaitVoters(5)
	h.done("scaled up")

	h.Edit(overlay, "v1.0.0", "missing")
	h.wantUpgradeRefused("ImagePullBackOff")
	h.Edit(overlay, "missing", "v1.0.1")
	h.upgrade()
	h.wantPods(5, "v1.0.1")
	h.done("upgraded")

	h.scaleDown()
	h.rollBackStuckUpgrade()

	h.ReplaceLostVolume()
	h.AwaitVoters(3)
	h.done("lost volume replaced")

	h.recoverCopy()
	h.drain()
	h.loseLeadersZone(clients)
	clients.Stop()
}

// runJob runs the example CronJob in another namespace. The job's command also sends a request to the
// service semanode-ready.
func (h *host) runJob() {
	script := "#!/busybox sh\necho \"token $SEMA_TOKEN\"\nSEMANODE_ENDPOINTS=semanode-ready.sema.svc:7362 semanode get nightly-backup\n"
	if err := os.WriteFile(h.Path("backup.sh"), []byte(script), 0o755); err != nil {
		h.t.Fatal(err)
	}
	h.Run(fmt.Sprintf(`cp "$(command -v busybox)" busybox
		tar -cf job.tar busybox backup.sh
		crane append --insecure -b %[1]s/semanode:v1.0.0 -f job.tar -t %[1]s/library/nightly-backup
		kubectl label namespace default pod-security.kubernetes.io/enforce=restricted
		kubectl create secret generic sema-client --from-file=ca.crt=ca.pem --from-file=tls.crt=jobs.pem --from-file=tls.key=jobs-key.pem
		kubectl apply -f deploy/kubernetes/example/cronjob.yaml
		kubectl create job --from=cronjob/nightly-backup now
		kubectl wait --for=condition=complete job/now --timeout=4m`, h.Registry))
	if log := h.Run("kubectl logs job/now"); !regexp.MustCompile(`(?s)token \d{16}.*nightly-backup`).MatchString(log) {
		h.t.Errorf("the job's log lacks a clock token or the lock's name:\n%s", log)
	}
	h.done("job completed")
}

// rollBackStuckUpgrade applies a change with which only semanode-2 can start. The rollback must not restart that pod
// while semanode-1 is down.
func (h *host) rollBackStuckUpgrade() {
	const patch = `patches:
  - target: {kind: StatefulSet}
    patch: |
      - op: add
        path: /spec/template/spec/volumes/0/secret/items
        value: [{key: ca.crt, path: ca.crt}, {key: tls.crt, path: tls.crt}, {key: tls.key, path: tls.key}, {key: ca.crt, path: semanode-2.crt}]
      - op: add
        path: /spec/template/spec/containers/0/args/-
        value: --peer-tls-ca=/tls/$(POD_NAME).crt
`
	working := h.field("statefulset/semanode", ".status.updateRevision")
	h.Edit(overlay, "patches:\n", patch)
	h.Run("kubectl apply -k deploy/kubernetes/example")
	h.Await("kubectl -n sema logs semanode-1 | grep -q semanode-1.crt")

	h.Run(h.readme("Roll back a stuck upgrade")[0])
	h.Edit(overlay, patch, "patches:\n")
	for _, pod := range []string{"pod/semanode-0", "pod/semanode-1", "pod/semanode-2"} {
		if got := h.field(pod, ".metadata.labels.controller-revision-hash"); got != working {
			h.t.Fatalf("%s has the revision %s after the rollback, want %s", pod, got, working)
		}
	}
	repaired := h.field("pod/semanode-1", `.status.conditions[?(@.type=="Ready")].lastTransitionTime`)
	if replaced := h.field("pod/semanode-2", ".metadata.creationTimestamp"); replaced < repaired {
		h.t.Fatalf("semanode-2 was replaced at %s, before semanode-1 became ready at %s", replaced, repaired)
	}
	h.done("stuck upgrade rolled back")
}

// recoverCopy quarantines and recovers the pod that a rolling update would not wait for.
func (h *host) recoverCopy() {
	h.Quarantine("semanode-0")
	h.Edit(overlay, "v1.0.1", "v1.0.0")
	h.wantUpgradeRefused("cannot lose a voter")
	h.Edit(overlay, "v1.0.0", "v1.0.1")

	h.RecoverQuarantined("semanode-0")
	h.AwaitVoters(3)
	h.wantSaved("semanode-0-*.backup", "kept")
	h.done("quarantined copy recovered")
}

func (h *host) drain() {
	h.Run("kubectl drain machine-0 --ignore-daemonsets")
	if out, err := h.Try("kubectl drain machine-1 --ignore-daemonsets --timeout 2s"); err == nil {
		h.t.Errorf("the disruption budget allowed draining two of three nodes:\n%s", out)
	}
	h.Run("kubectl uncordon machine-0 machine-1")
	h.Ready()
	h.done("drained")
}

func (h *host) loseLeadersZone(clients *kubetest.Load) {
	machine := h.machineOf(h.leader())
	h.Run("ip link set " + machine + " down")
	clients.AwaitProgress()
	h.Run("ip link set " + machine + " up")
	h.Ready()
	h.done("lost zone recovered")
}

func (h *host) leader() string {
	return strings.TrimSpace(h.semanode("semanode-0", `status | awk '$2 == "leader" { print $1 }'`))
}

func (h *host) machineOf(pod string) string { return h.field("pod/"+pod, ".spec.nodeName") }
