package kubernetes_test

import (
	"fmt"
	"path/filepath"
	"testing"
)

// previousRelease is the release from which a rolling upgrade must work.
const previousRelease = "52aee04e"

// TestUpgradeFromRelease upgrades an installation of the previous release in place while clients hold locks: first its
// manifests, and then its image. It then rolls the image back.
func TestUpgradeFromRelease(t *testing.T) {
	h := newHost(t)
	h.Publish("v1.0.1")
	h.checkOutRelease("previous")
	h.Edit(overlay, "v1.0.0", "previous")
	h.install()
	clients := h.startLoad()
	h.Run("kubectl -n sema scale statefulset semanode --replicas 5")
	h.AwaitVoters(5)

	// The administrator updates the checkout, and keeps the overlay.
	h.Run("mv " + overlay + " overlay.yaml; rm -r deploy")
	h.Copy("deploy/kubernetes")
	h.Run("mv overlay.yaml " + overlay)
	h.wantUpgradeRefused("from 5 pods to 3")
	h.Edit(overlay, "images:\n", "replicas:\n  - name: semanode\n    count: 5\nimages:\n")
	h.upgrade()
	h.wantPods(5, "previous")
	h.scaleDown()
	h.done("the previous image runs with the new manifests")

	h.Quarantine("semanode-1")
	h.Edit(overlay, "previous", "v1.0.1")
	h.wantUpgradeRefused("cannot lose a voter")
	h.RecoverQuarantined("semanode-1")
	h.Ready()
	h.wantPods(3, "previous")
	h.done("quarantined pod of the previous release recovered")

	h.upgrade()
	h.wantPods(3, "v1.0.1")
	h.done("upgraded")

	h.Edit(overlay, "v1.0.1", "previous")
	h.upgrade()
	h.wantPods(3, "previous")
	h.done("rolled back to the previous image")

	clients.AwaitProgress()
	clients.Stop()
}

// A rejected access file fails "status --fault-tolerant", but must not block the upgrade that repairs the file.
func TestUpgradeRepairsAccessFile(t *testing.T) {
	const withAccessFile = `configMapGenerator:
  - name: access
    options: {disableNameSuffixHash: true}
    literals:
      - |
        access.yaml=identities: [{name: nodes, certificate: {cn: [semanode]}}]
        rules: [{who: [nodes], names: [""], rights: [read]}]
patches:
  - target: {kind: StatefulSet}
    patch: |
      - {op: add, path: /spec/template/spec/volumes/-, value: {name: access, configMap: {name: access}}}
      - {op: add, path: /spec/template/spec/containers/0/volumeMounts/-, value: {name: access, mountPath: /access}}
      - {op: add, path: /spec/template/spec/containers/0/args/-, value: --access-file=/access/access.yaml}
`
	const check = "kubectl -n sema exec semanode-0 -- semanode status --fault-tolerant"
	h := newHost(t)
	h.Copy("deploy/kubernetes")
	h.Publish("v1.0.0", "v1.0.1")
	h.Edit(overlay, "patches:\n", withAccessFile)
	h.install()

	h.Edit(overlay, "who: [nodes]", "who: [deleted]")
	h.upgrade()
	h.Run("kubectl -n sema annotate pod semanode-0 refresh=now") // makes the kubelet update the volume sooner
	h.Await(check + " 2>&1 | grep -q 'cannot lose a voter: a rejected access file'")
	h.done("access file rejected")

	h.Edit(overlay, "who: [deleted]", "who: [nodes]", "v1.0.0", "v1.0.1")
	h.upgrade()
	h.Run(check + " --rpc-timeout 2m")
	h.done("access file repaired")
}

// checkOutRelease puts the manifests of the previous release on the host, and pushes its image with the given tag.
func (h *host) checkOutRelease(tag string) {
	sources, err := filepath.Abs("../../tests/compat/sources")
	if err != nil {
		h.t.Fatal(err)
	}
	h.Run(fmt.Sprintf(`'%s' %s release
		CGO_ENABLED=0 go build -C release -trimpath -buildvcs=false -o ../release.bin ./cmd/semanode
		mkdir deploy
		cp -r release/deploy/kubernetes deploy/`, sources, previousRelease))
	h.Push("release.bin", tag)
}
