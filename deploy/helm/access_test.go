package helm_test

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"slices"
	"strings"
	"testing"

	certmanager "github.com/cert-manager/cert-manager/pkg/apis/certmanager/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/semanode/sema/internal/server/access"
)

func parseAccessFile(t *testing.T, objects []object) *access.Policy {
	t.Helper()
	policy, err := access.Parse([]byte(only[*corev1.ConfigMap](t, objects).Data["access.yaml"]))
	must(t, err)
	return policy
}

// rightsOn returns the permissions that an identity has for a lock name, separated by spaces.
func rightsOn(identity *access.Identity, name string) string {
	var rights []string
	for _, right := range []access.Right{access.Read, access.Acquire, access.Force, access.Admin} {
		if identity.Has(right, name) {
			rights = append(rights, right.String())
		}
	}
	return strings.Join(rights, " ")
}

func TestApplicationsHaveOnlyTheirPrefixes(t *testing.T) {
	policy := parseAccessFile(t, render(t, someToken,
		"applications.123.tokenHashes={sha256:"+strings.Repeat("1", 64)+"}",
		"applications.123.prefixes={shared/,a: b},applications.123.rights={read,force},applications.123.limits.holds=4000000"))
	for _, test := range []struct{ application, name, want string }{
		{"billing", "billing/invoice", "read acquire"},
		{"billing", "billing-eu/invoice", ""},
		{"billing", "shared/report", ""},
		{"123", "shared/report", "read force"},
		{"123", "a: b", "read force"},
		{"123", "123/report", ""},
	} {
		if got := rightsOn(policy.ByName(test.application), test.name); got != test.want {
			t.Errorf("%s has the permissions %q on %s, want %q", test.application, got, test.name, test.want)
		}
	}
	if got := policy.ByName("123").Limits().Holds; got != 4000000 {
		t.Errorf("got a quota of %d locks, want 4000000", got)
	}
}

func TestApplicationWithoutTokensHasNoAccess(t *testing.T) {
	text, err := helm(t, "template", "semanode", "semanode", "--set", "tls.existingSecrets.nodes=tls", "--set-json", "applications.billing.tokenHashes=[]")
	must(t, err)
	if parseAccessFile(t, decode(t, text)).ByName("billing") != nil {
		t.Error("the access file still has the application")
	}
}

func TestCertificatesHaveOnlyNeededPermissions(t *testing.T) {
	objects := render(t)
	policy := parseAccessFile(t, objects)
	certificates := slices.DeleteFunc(all[*certmanager.Certificate](objects), func(c *certmanager.Certificate) bool { return c.Spec.IsCA })
	want := map[string]string{"semanode": "read acquire force admin", "semanode-backup": "admin", "semanode-upgrade-check": ""}
	for _, c := range certificates {
		identity, err := policy.ByCertificate(&x509.Certificate{Subject: pkix.Name{CommonName: c.Spec.CommonName}, DNSNames: c.Spec.DNSNames})
		must(t, err)
		if got := rightsOn(identity, "billing/invoice"); got != want[c.Name] {
			t.Errorf("%s has the permissions %q, want %q", id(c), got, want[c.Name])
		}
	}
}
