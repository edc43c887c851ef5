package helm_test

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
)

// TestUpgradeFromReleasedChart upgrades an installation of the released chart with --reuse-values, which must not restart
// a node. It then lets the upgrade check run under a policy that requires a label.
func TestUpgradeFromReleasedChart(t *testing.T) {
	h := newHost(t)
	h.Publish("v1.0.0")
	sources, err := filepath.Abs("../../tests/compat/sources")
	must(t, err)
	h.Run(fmt.Sprintf("'%s' %s release deploy/helm/semanode", sources, previousRelease))
	h.Run(strings.ReplaceAll(h.installCommand(), "deploy/helm/", "release/deploy/helm/"))
	h.withoutRestarts(func() { h.Run(upgrade + "replicas=3") })
	expectContains(t, h.Run("helm get notes semanode -n sema"), "semanode.sema.svc:7362,semanode-ready.sema.svc:7362")
	h.done("upgraded")

	h.requireTeamLabel()
	h.withoutRestarts(func() { h.Run(upgrade + platformValues) })
	h.Run("kubectl -n sema get networkpolicy semanode-monitoring")
	h.done("upgraded under the policy")
}

// requireTeamLabel makes the API server reject new pods without the label team, until the test ends.
func (h *host) requireTeamLabel() {
	h.write("policy.yaml", `
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: team-label}
spec:
  matchConstraints:
    resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}]
  validations: [{expression: "has(object.metadata.labels.team)"}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: team-label}
spec: {policyName: team-label, validationActions: [Deny]}
`)
	h.Run("kubectl create -f policy.yaml")
	h.t.Cleanup(func() { h.Run("kubectl delete -f policy.yaml") })
	h.Await("kubectl -n default run probe --image=none --dry-run=server 2>&1 | grep -q team-label")
}
