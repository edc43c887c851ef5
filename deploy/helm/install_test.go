package helm_test

import (
	"slices"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
)

// TestInstallWithCertManager installs the chart with its defaults, grants and revokes access, and installs it again
// after an uninstall. The API server has cert-manager's schemas, but the test issues the certificates.
func TestInstallWithCertManager(t *testing.T) {
	h := newHost(t)
	h.Publish("v1.0.0")
	install := h.docs("Install")[0]
	h.wantFailure(install, "cert-manager is not installed")
	h.installCertManagerSchemas()
	h.issueCertificates(render(t))
	h.Run(install)
	h.done("installed")

	h.Run(h.docs("Give an application access")[1])
	const admin = " --tls-ca ca.pem --tls-cert issuer/semanode.pem --tls-key issuer/semanode-key.pem"
	h.Run("semanode acquire kept --owner accounting --timeout 1h --endpoints semanode.sema.svc.cluster.local:7362" + admin)

	h.addApplication()
	h.withoutRestarts(func() { h.Run(h.docs("Revoke an application's access")[0]) })
	h.Await(asBilling + "list billing/ 2>&1 | grep -q 'not identified'")
	h.done("access revoked")

	const single = "replicas=1,initialMembers=1"
	const reason = "initialMembers cannot change from 3 to 1"
	h.wantFailure(upgrade+single, reason)
	const pause = `kubectl -n sema patch statefulset semanode -p '{"spec": {"updateStrategy": {"rollingUpdate": {"partition": 99}}}}'`
	h.Run(pause)
	h.wantFailure(upgrade+"podAnnotations.restart=now", "rollout is paused")

	h.Run("helm uninstall semanode -n sema") // with --wait, Helm 4 can miss a deletion and fail
	h.Await(`pods=$(kubectl -n sema get pods -o name) && ! echo "$pods" | grep -q 'semanode-[0-9]'`)
	h.wantFailure("helm install semanode deploy/helm/semanode -n sema --set "+single, reason)
	h.Run(strings.Replace(h.claimCommand(), "sema-backups", "data-semanode-3", 1)) // as if the cluster had grown
	h.wantFailure(install, "the claim data-semanode-3 would have no pod")
	h.Run("kubectl -n sema delete pvc data-semanode-3")
	h.Run(install)
	expectContains(t, h.Run("kubectl -n sema exec semanode-0 -- semanode get kept"), "accounting")
	h.done("installed again")
}

// TestSyncWithoutHelm emulates Argo CD on OpenShift, with two single nodes in one namespace.
func TestSyncWithoutHelm(t *testing.T) {
	h := newHost(t)
	h.Publish("v1.0.0", "v1.0.1")
	h.installCertManagerSchemas()
	h.Run(h.claimCommand())
	const single = "image.repository=registry.example.com/semanode,image.tag=v1.0.0,platformAssignsIDs=true," +
		"replicas=1,initialMembers=1,backup.enabled=true,backup.existingClaim=sema-backups"

	for _, release := range []struct{ name, values string }{
		{"1.0" + strings.Repeat("-long", 10), single},
		{"plain", single + ",tls.enabled=false"},
	} {
		objects := renderRelease(t, release.name, "sema", release.values)
		name := only[*appsv1.StatefulSet](t, objects).Name
		inPod := "kubectl -n sema exec " + name + "-0 -- semanode "
		expectContains(t, h.runHooks(objects), "may proceed")
		h.issueCertificates(objects)
		h.sync(objects)
		h.Run(inPod + "acquire kept --timeout 1h --owner " + name) // fails if the releases share their locks

		objects = renderRelease(t, release.name, "sema", release.values, "image.tag=v1.0.1")
		expectContains(t, h.runHooks(objects), "may proceed")
		h.sync(objects)
		expectContains(t, h.Run(inPod+"get kept"), name)
		h.Run(strings.ReplaceAll(h.docs("Scheduled backups")[1], "semanode-backup", name+"-backup"))

		objects = renderRelease(t, release.name, "sema", release.values, "replicas=3,initialMembers=3")
		expectContains(t, h.runHooks(objects), "initialMembers cannot change from 1 to 3")
		h.wantFailure(h.applyCommand(objects, false), "updates to statefulset spec") // if the hook is skipped
		h.done(release.name + " synced")
	}
}

// claimCommand returns the documented command that creates the claim sema-backups.
func (h *host) claimCommand() string {
	return strings.SplitAfter(h.docs("Scheduled backups")[0], "\nEND\n")[0]
}

// runHooks applies the hooks as Argo CD's PreSync phase does, and returns the log of the upgrade check.
func (h *host) runHooks(objects []object) string {
	h.t.Helper()
	job := "job/" + only[*batchv1.Job](h.t, objects).Name
	h.Run("kubectl -n sema delete --ignore-not-found --cascade=foreground " + job)
	h.Run(h.applyCommand(objects, true))
	h.Await("kubectl -n sema get " + job + " -o 'jsonpath={.status.conditions[*].type}' | grep -qE 'Complete|Failed'")
	return h.Run("kubectl -n sema logs " + job)
}

// sync applies the objects that are not hooks, and waits until the nodes are ready.
func (h *host) sync(objects []object) {
	h.t.Helper()
	h.Run(h.applyCommand(objects, false))
	h.Run("kubectl -n sema rollout status statefulset/" + only[*appsv1.StatefulSet](h.t, objects).Name)
}

// applyCommand returns a command that applies either the hooks or the other objects. Their pods get a user ID as if
// OpenShift had assigned it.
func (h *host) applyCommand(objects []object, hooks bool) string {
	h.t.Helper()
	assigned := int64(1000680000)
	var documents []string
	for _, o := range slices.DeleteFunc(slices.Clone(objects), func(o object) bool { return isHook(o) != hooks }) {
		if pod := podTemplate(o); pod != nil {
			pod.Spec.SecurityContext.RunAsUser = &assigned
			pod.Spec.SecurityContext.FSGroup = &assigned
		}
		documents = append(documents, toYAML(h.t, o))
	}
	h.write("objects.yaml", strings.Join(documents, "---\n"))
	return "kubectl apply -f objects.yaml"
}
