package helm_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	certmanager "github.com/cert-manager/cert-manager/pkg/apis/certmanager/v1"

	"github.com/semanode/sema/deploy/internal/kubetest"
)

// upgrade is the command that changes the values in an argument of --set, which follows it.
const upgrade = "helm upgrade semanode deploy/helm/semanode -n sema --reuse-values --set "

// host runs commands against the cluster of deploy/with-kubernetes. It has a copy of the chart, and the namespace
// sema, which enforces the restricted Pod Security level.
type host struct {
	*kubetest.Host
	t     *testing.T
	began time.Time
}

func newHost(t *testing.T) *host {
	h := &host{Host: kubetest.NewHost(t), t: t, began: time.Now()}
	h.Copy("deploy/helm/semanode")
	h.CreateNamespace()
	t.Log(h.Run("helm version --short"))
	return h
}

// docs returns the commands in a section of docs/operating/helm.md, as one string per code block.
func (h *host) docs(section string) []string {
	h.t.Helper()
	return h.Commands("docs/operating/helm.md", section)
}

// installCommand returns the documented installation with existing certificates. It omits the creation of the namespace,
// which the host already has.
func (h *host) installCommand() string {
	h.t.Helper()
	return strings.Replace(h.docs("Certificates without cert-manager")[0], "kubectl create namespace sema\n", "", 1)
}

func (h *host) done(step string) {
	h.t.Helper()
	h.t.Logf("%5.1f s  %s", time.Since(h.began).Seconds(), step)
}

func (h *host) write(name, text string) {
	h.t.Helper()
	must(h.t, os.WriteFile(h.Path(name), []byte(text), 0o644))
}

// field returns the result of a JSONPath expression for objects in the namespace sema.
func (h *host) field(objects, path string) string {
	h.t.Helper()
	return h.Run("kubectl -n sema get " + objects + " -o 'jsonpath={" + path + "}'")
}

// withoutRestarts fails the test if change replaces one of the first three pods.
func (h *host) withoutRestarts(change func()) {
	h.t.Helper()
	const pods = "pods semanode-0 semanode-1 semanode-2"
	before := h.field(pods, ".items[*].metadata.uid")
	change()
	h.Ready()
	if h.field(pods, ".items[*].metadata.uid") != before {
		h.t.Fatal("the change replaced a pod")
	}
}

// wantFailure runs commands that must fail with the given reason, and returns their output.
func (h *host) wantFailure(commands, reason string) string {
	h.t.Helper()
	out, err := h.Try(commands)
	if err == nil || !strings.Contains(out, reason) {
		h.t.Fatalf("%s\nreturned %v, want a failure with %q:\n%s", commands, err, reason, out)
	}
	return out
}

// wantStopped checks that the hook stops an upgrade before it changes the StatefulSet, and that Helm prints the
// reason. It returns the value that overrides the check.
func (h *host) wantStopped(values, reason string) (override string) {
	h.t.Helper()
	before := h.field("statefulset/semanode", ".metadata.generation")
	out := h.wantFailure(upgrade+values, reason)
	h.t.Log(out)
	if h.field("statefulset/semanode", ".metadata.generation") != before {
		h.t.Fatal("the upgrade failed, but changed the StatefulSet")
	}
	expectContains(h.t, h.Run("kubectl -n sema logs job/semanode-upgrade-check"), reason)
	overrides := regexp.MustCompile(`upgradeCheck\.override=[-\w]+`).FindAllString(out, -1)
	if len(overrides) != 1 {
		h.t.Fatalf("Helm printed the overrides %q, want one", overrides)
	}
	return overrides[0]
}

// installCertManagerSchemas adds cert-manager's resource definitions until the test ends, but not its controller.
func (h *host) installCertManagerSchemas() {
	h.t.Helper()
	deploy, err := filepath.Abs("..")
	must(h.t, err)
	module := strings.TrimSpace(h.Run("go list -C '" + deploy + "' -m -f '{{.Dir}}' github.com/cert-manager/cert-manager"))
	files := fmt.Sprintf("-f '%[1]s_certificates.yaml' -f '%[1]s_issuers.yaml'", module+"/deploy/crds/cert-manager.io")
	h.Run("kubectl create " + files)
	h.t.Cleanup(func() { h.Run("kubectl delete " + files) })
	h.Run("kubectl wait --for=condition=Established --timeout=4m " + files)
}

// issueCertificates stands in for cert-manager. It creates the secrets with the names, common names and DNS names that
// the certificates request.
func (h *host) issueCertificates(objects []object) {
	h.t.Helper()
	h.Run("semanode cert ca --dir issuer --keep")
	for _, c := range all[*certmanager.Certificate](objects) {
		if c.Spec.IsCA {
			continue
		}
		request := "client " + c.Spec.CommonName
		if len(c.Spec.DNSNames) > 0 {
			request = "node " + c.Spec.CommonName + " --host '" + strings.Join(c.Spec.DNSNames, "' --host '") + "'"
		}
		h.Run(fmt.Sprintf(`cd issuer
			semanode cert %s --force
			kubectl -n sema create secret generic %s --from-file=ca.crt=ca.pem --from-file=tls.crt=%[3]s.pem --from-file=tls.key=%[3]s-key.pem`,
			request, c.Spec.SecretName, c.Spec.CommonName))
	}
}
