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

// pki is the certificates of one case.
type pki struct {
	chain   []*certificate // which the node sends
	trusted []*certificate // in the client's CA file
	client  *certificate   // if set, the node requires it
	root    *certificate   // the only CA that the node trusts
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
func issuedBy(changeCA, changeNode option) func() pki {
	return func() pki {
		root := caTemplate("root").sign(nil, changeCA)
		return pki{chain: []*certificate{nodeTemplate().sign(root, changeNode)}, trusted: []*certificate{root}}
	}
}

func withoutAuthorityKeyID() pki {
	root := caTemplate("root").sign(nil, nil)
	root.SubjectKeyId = nil // the source of the authority key ID
	return pki{chain: []*certificate{nodeTemplate().sign(root, nil)}, trusted: []*certificate{root}}
}

func withLenientConstraints(c *certificate) {
	constraints := valueOf(asn1.Marshal(struct{ IsCA bool }{true}))
	c.ExtraExtensions = []pkix.Extension{{Id: asn1.ObjectIdentifier{2, 5, 29, 19}, Value: constraints}}
}

func selfSigned() pki {
	c := nodeTemplate().sign(nil, func(c *certificate) {
		c.IsCA = true
		c.KeyUsage = 0
	})
	return pki{chain: []*certificate{c}, trusted: []*certificate{c}}
}

// hierarchy selects certificates of a CA with several levels. Each field lists their names, separated by spaces.
type hierarchy struct{ sent, trusted, client string }

func (h hierarchy) issue() pki {
	rootTemplate := caTemplate("root")
	root := rootTemplate.sign(nil, nil)
	intermediateTemplate := caTemplate("intermediate")
	intermediate := intermediateTemplate.sign(root, nil)
	lower := caTemplate("lower").sign(intermediate, nil)
	forClients := withUsage(x509.ExtKeyUsageClientAuth)
	byName := map[string]*certificate{
		"root":                root,
		"old-root":            rootTemplate.sign(nil, expired),
		"intermediate":        intermediate,
		"old-intermediate":    intermediateTemplate.sign(root, expired),
		"client-intermediate": intermediateTemplate.sign(root, forClients),
		"lower":               lower,
		"client":              newTemplate("a client").sign(root, forClients),
		"lower-client":        newTemplate("a client").sign(lower, forClients),
		"sibling":             caTemplate("sibling").sign(root, nil),
		"other":               caTemplate("other").sign(nil, nil),
		"leaf":                nodeTemplate().sign(intermediate, nil),
	}
	p := pki{client: byName[h.client], root: root}
	for name := range strings.FieldsSeq(h.sent) {
		p.chain = append(p.chain, byName[name])
	}
	for name := range strings.FieldsSeq(h.trusted) {
		p.trusted = append(p.trusted, byName[name])
	}
	return p
}

// valueOf panics if there is an error, which only a mistake in a case can cause.
func valueOf[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
