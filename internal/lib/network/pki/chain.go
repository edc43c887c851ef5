package pki

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"slices"
	"time"
)

// A Chain holds a certificate and the CA certificates that it depends on.
type Chain []*x509.Certificate

// ChainOf returns the longest-lasting chain from c's certificate to the first pool that verifies it. Without such a
// pool, it returns the certificates that c presents, and any CA whose expiry is the cause. untrusted reports a cause other
// than expiry. The chain is empty if c has no certificate. Pools may be nil.
func ChainOf(c *tls.Config, pools ...*x509.CertPool) (chain Chain, untrusted bool) {
	if len(c.Certificates) == 0 {
		return nil, false
	}
	chain, err := x509.ParseCertificates(slices.Concat(c.Certificates[0].Certificate...))
	if err != nil || len(chain) == 0 {
		return nil, false // every handshake reports this
	}
	opts := x509.VerifyOptions{Intermediates: x509.NewCertPool(), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}}
	for _, intermediate := range chain[1:] {
		opts.Intermediates.AddCert(intermediate)
	}
	for _, opts.Roots = range pools {
		if opts.Roots == nil { // would select the operating system's CAs
			continue
		}
		verified, err := chain[0].Verify(opts)
		if err == nil {
			return slices.MaxFunc(verified, func(a, b []*x509.Certificate) int {
				return Chain(a).FirstToExpire().NotAfter.Compare(Chain(b).FirstToExpire().NotAfter)
			}), false
		}
		if invalid, ok := errors.AsType[x509.CertificateInvalidError](err); ok && time.Now().After(invalid.Cert.NotAfter) {
			return append(slices.DeleteFunc(chain, invalid.Cert.Equal), invalid.Cert), false
		}
	}
	return chain, true
}

// FirstToExpire returns the certificate that limits the chain's validity, or nil. In a tie it returns the CA, because
// renewing the other certificate would not help.
func (c Chain) FirstToExpire() (first *x509.Certificate) {
	for _, cert := range c {
		if first == nil || !cert.NotAfter.After(first.NotAfter) {
			first = cert
		}
	}
	return first
}
