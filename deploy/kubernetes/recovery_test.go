package kubernetes_test

import (
	"fmt"
	"strings"
	"testing"
)

// TestRecovery runs the procedures of docs/operating/kubernetes.md for a cluster that has lost data.
func TestRecovery(t *testing.T) {
	h := newHost(t)
	h.Copy("deploy/kubernetes")
	h.Publish("v1.0.0")
	h.install()
	h.acquire("semanode-0", "early")
	h.recoverDiverged()
	h.restoreFromSurvivor()
	h.refuseUpgrades()
}

func (h *host) acquire(pod, lock string) {
	h.t.Helper()
	h.semanode(pod, "acquire "+lock+" --owner accounting --timeout 1h --rpc-timeout 2m")
}

// recoverDiverged makes the cluster forget a lock that only semanode-0 still has, and recovers that pod.
func (h *host) recoverDiverged() {
	if h.leader() != "semanode-0" {
		h.semanode("semanode-0", "transfer-leadership semanode-0")
	}
	reverted := h.Node("semanode-1")
	lagging := h.Node("semanode-2")
	leadersMachine := h.machineOf("semanode-0")
	laggingMachine := h.machineOf("semanode-2")

	snapshot := reverted.CopyVolume()
	h.Run("ip link set " + laggingMachine + " down")
	h.acquire("semanode-0", "forgotten")
	h.Run("ip link set " + leadersMachine + " down")
	reverted.RevertVolume(snapshot)
	lagging.Kill() // so that no retransmission can reach it
	h.Run("ip link set " + laggingMachine + " up")
	h.Await("kubectl -n sema exec semanode-1 -- semanode get early")
	h.Run("ip link set " + leadersMachine + " up")
	h.AwaitQuarantine("semanode-0", "has diverged")

	h.Run("kubectl -n sema wait --for=condition=Ready --timeout=4m pod/semanode-1 pod/semanode-2")
	h.wantVolumeKept("semanode-1", h.Procedure("Replace a lost persistent volume")[0]) // the majority needs it
	h.RecoverQuarantined("semanode-0")
	h.AwaitVoters(3)
	h.wantSaved("semanode-0-*.backup", "forgotten")
	h.done("diverged pod recovered")

	// The pod is running now, so the save fails. The file of the earlier incident must not count.
	save, replace := h.QuarantineSteps("semanode-0")
	h.wantVolumeKept("semanode-0", save+replace)

	h.ReplaceLostVolume()
	h.AwaitVoters(3)
	h.done("lost volume replaced")
}

// wantVolumeKept pastes commands into a shell, and checks that they fail without deleting the pod's claim.
func (h *host) wantVolumeKept(pod, commands string) {
	h.t.Helper()
	out, err := h.Paste(commands)
	if err == nil || h.field("pvc/data-"+pod, ".metadata.deletionTimestamp") != "" {
		h.t.Fatalf("%s\nreturned %v, want a failure that keeps the volume of %s:\n%s", commands, err, pod, out)
	}
}

// restoreFromSurvivor loses two volumes, and checks that a lock which is newer than the daily backup survives.
func (h *host) restoreFromSurvivor() {
	dailyBackup := h.Procedure("Take a backup on Kubernetes")[0]
	h.Run(dailyBackup)
	h.acquire("semanode-2", "late")
	h.Await("kubectl -n sema exec semanode-2 -- semanode get late --stale")

	// The survivor restarts too, so the lock is in its log but not in its memory.
	h.Run(`kubectl -n sema delete pvc data-semanode-0 data-semanode-1 --wait=false
		kubectl -n sema delete pod semanode-0 semanode-1
		kubectl -n sema delete pod semanode-2`)
	h.Await("kubectl -n sema exec semanode-2 -- semanode list --stale")
	out, err := h.Try("kubectl -n sema exec semanode-2 -- semanode snapshot save - --stale 2>&1 >stale.backup")
	if err == nil || !strings.Contains(out, "has not applied its log") {
		h.t.Fatalf("the restarted survivor did not refuse a stale backup (%v):\n%s", err, out)
	}
	if out, err := h.Paste(dailyBackup); err == nil {
		h.t.Fatalf("the daily backup succeeded without a leader:\n%s", out)
	}
	h.wantSaved("sema.backup", "early")

	steps := h.Procedure("Restore a backup on Kubernetes")
	stop, save, deleteClaims, apply, send := steps[0], steps[1], steps[2], steps[3], steps[4]
	h.Run(stop)
	failingSave := strings.Replace(save, "pod=semanode-2", "pod=semanode-4", 1)
	h.wantVolumeKept("semanode-2", "backup=sema.backup\n"+failingSave+deleteClaims)
	if out, _ := h.Try("deploy/kubernetes/save-volume sema semanode-2 sema.backup"); !strings.Contains(out, "already exists") {
		h.t.Fatalf("save-volume did not refuse to overwrite a file:\n%s", out)
	}
	h.Edit(overlay, "components:\n", "components:\n  - ../components/restore\n")
	h.Run(save + deleteClaims + apply + send)
	h.Ready()
	for _, lock := range []string{"early", "late"} {
		if out := h.semanode("semanode-1", "get "+lock); !strings.Contains(out, "accounting") {
			h.t.Errorf("after the restore, the lock is %s, want the owner accounting", out)
		}
	}
	h.Edit(overlay, "  - ../components/restore\n", "")
	h.done("restored")
}

// refuseUpgrades checks the errors of an upgrade with a paused rollout, and of one without the permission to check.
func (h *host) refuseUpgrades() {
	const setPartition = `kubectl -n sema patch statefulset semanode -p '{"spec": {"updateStrategy": {"rollingUpdate": {"partition": %d}}}}'`
	h.Run(fmt.Sprintf(setPartition, 99))
	h.wantUpgradeRefused(fmt.Sprintf(setPartition, 0))
	h.Run(fmt.Sprintf(setPartition, 0))

	h.Run(`kubectl -n sema create configmap access --from-literal=access.yaml='
identities: [{name: nodes, certificate: {cn: [semanode]}}]
rules: [{who: [nodes], rights: [admin]}]'`)
	h.Edit(overlay, "patches:\n", `patches:
  - target: {kind: StatefulSet}
    patch: |
      - {op: add, path: /spec/template/spec/volumes/-, value: {name: access, configMap: {name: access}}}
      - {op: add, path: /spec/template/spec/containers/0/volumeMounts/-, value: {name: access, mountPath: /access}}
      - {op: add, path: /spec/template/spec/containers/0/args/-, value: --access-file=/access/access.yaml}
`)
	h.upgrade()
	h.wantUpgradeRefused("denied the check")
	h.done("upgrades refused")
}
