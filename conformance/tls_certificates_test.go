//go:build linux

package conformance

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"strings"
	"time"
)

// certificate is a template until it is signed.
type certificate struct {
	*x509.Certificate
	key crypto.Signer
}

// option changes a template. A nil option changes nothing.
type option func(*certificate)

func newTemplate(name string) *certificate {
	return &certificate{
		Certificate: &x509.Certificate{
			Subject:               pkix.Name{CommonName: name},
			NotBefore:             time.Now().Add(-24 * time.Hour),
			NotAfter:              time.Now().Add(24 * time.Hour),
			BasicConstraintsValid: true,
		},
		key: valueOf(ecdsa.GenerateKey(elliptic.P256(), rand.Reader)),
	}
}

func caTemplate(name string) *certificate {
	c := newTemplate(name)
	c.IsCA = true
	c.KeyUsage = x509.KeyUsageCertSign
	return c
}

// nodeTemplate returns a template for the address 127.0.0.1.
func nodeTemplate() *certificate {
	c := newTemplate("a node")
	c.KeyUsage = x509.KeyUsageDigitalSignature
	c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}
	forHosts("127.0.0.1")(c)
	return c
}

// sign returns a certificate from the template c, which it leaves unchanged. A nil issuer makes it self-signed.
func (c *certificate) sign(issuer *certificate, change option) *certificate {
	fields := *c.Certificate
	template := &certificate{&fields, c.key}
	if change != nil {
		change(template)
	}
	if issuer == nil {
		issuer = template
	}
	der := valueOf(x509.CreateCertificate(rand.Reader, template.Certificate, issuer.Certificate, template.key.Public(), issuer.key))
	return &certificate{valueOf(x509.ParseCertificate(der)), template.key}
}

// issuedBy returns a function for [tlsCase], in which a root CA issues the node's certificate.
func issuedBy(changeCA, changeNode option) func() (chain, trusted []*certificate) {
	return func() (chain, trusted []*certificate) {
		root := caTemplate("root").sign(nil, changeCA)
		return []*certificate{nodeTemplate().sign(root, changeNode)}, []*certificate{root}
	}
}

func withoutAuthorityKeyID() (chain, trusted []*certificate) {
	root := caTemplate("root").sign(nil, nil)
	root.SubjectKeyId = nil // the source of the authority key ID
	return []*certificate{nodeTemplate().sign(root, nil)}, []*certificate{root}
}

func withLenientConstraints(c *certificate) {
	constraints := valueOf(asn1.Marshal(struct{ IsCA bool }{true}))
	c.ExtraExtensions = []pkix.Extension{{Id: asn1.ObjectIdentifier{2, 5, 29, 19}, Value: constraints}}
}

func selfSigned() (chain, trusted []*certificate) {
	c := nodeTemplate().sign(nil, func(c *certificate) {
		c.IsCA = true
		c.KeyUsage = 0
	})
	return []*certificate{c}, []*certificate{c}
}

// hierarchy selects certificates of a CA with two levels. Each field lists their names, separated by spaces.
type hierarchy struct{ sent, trusted string }

func (h hierarchy) issue() (chain, trusted []*certificate) {
	rootTemplate := caTemplate("root")
	root := rootTemplate.sign(nil, nil)
	intermediateTemplate := caTemplate("intermediate")
	intermediate := intermediateTemplate.sign(root, nil)
	byName := map[string]*certificate{
		"root":                root,
		"old-root":            rootTemplate.sign(nil, expired),
		"intermediate":        intermediate,
		"old-intermediate":    intermediateTemplate.sign(root, expired),
		"client-intermediate": intermediateTemplate.sign(root, withUsage(x509.ExtKeyUsageClientAuth)),
		"sibling":             caTemplate("sibling").sign(root, nil),
		"other":               caTemplate("other").sign(nil, nil),
		"leaf":                nodeTemplate().sign(intermediate, nil),
	}
	for name := range strings.FieldsSeq(h.sent) {
		chain = append(chain, byName[name])
	}
	for name := range strings.FieldsSeq(h.trusted) {
		trusted = append(trusted, byName[name])
	}
	return chain, trusted
}

// valueOf panics if there is an error, which only a mistake in a case can cause.
func valueOf[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
