// Package pki creates the certificates of a cluster, for tests and for users without a certificate
// authority. It uses crypto/x509 with fixed choices: ECDSA on P-256, random serial numbers, and
// only fields that other nodes check.
package pki

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"net"
	"time"
)

// backdate is how long before now certificates become valid, for machines whose clocks are behind.
const backdate = 5 * time.Minute

// Authority signs certificates.
type Authority struct {
	Cert *x509.Certificate
	key  crypto.Signer
}

// Request describes a certificate to issue.
type Request struct {
	Name     string   // the common name
	Hosts    []string // DNS names and IP addresses
	Server   bool     // valid for server authentication
	Client   bool     // valid for client authentication
	From, To time.Time
}

// Pair is a certificate with its key, both in PEM.
type Pair struct{ Cert, Key []byte }

// TLS converts the pair to a [tls.Certificate].
func (p Pair) TLS() (tls.Certificate, error) { return tls.X509KeyPair(p.Cert, p.Key) }

// Valid returns the validity period for a certificate that is issued now.
func Valid(validity time.Duration) (from, to time.Time) {
	now := time.Now()
	return now.Add(-backdate), now.Add(validity)
}

// NewAuthority creates an authority that can sign certificates, but no further authorities.
func NewAuthority(name string, from, to time.Time) (*Authority, Pair, error) {
	template := &x509.Certificate{
		Subject:               pkix.Name{CommonName: name},
		NotBefore:             from,
		NotAfter:              to,
		KeyUsage:              x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
		BasicConstraintsValid: true,
		IsCA:                  true,
		MaxPathLenZero:        true,
	}
	cert, pair, key, err := createCertificate(template, nil)
	return &Authority{cert, key}, pair, err
}

// LoadAuthority reads an authority from PEM. In a bundle, it selects the first certificate that matches the key.
func LoadAuthority(pair Pair) (*Authority, error) {
	loaded, err := pair.TLS()
	for block, rest := pem.Decode(pair.Cert); err != nil && block != nil; block, rest = pem.Decode(rest) {
		loaded, err = tls.X509KeyPair(pem.EncodeToMemory(block), pair.Key)
	}
	if err != nil {
		return nil, err
	}
	key, ok := loaded.PrivateKey.(crypto.Signer)
	if !ok {
		return nil, errors.New("the private key cannot be used for signing")
	}
	if !loaded.Leaf.IsCA {
		return nil, fmt.Errorf("the certificate of %q is not a CA certificate", loaded.Leaf.Subject)
	}
	return &Authority{loaded.Leaf, key}, nil
}

// Issue creates and signs a certificate. It expires no later than the authority, which must be
// valid now.
func (a *Authority) Issue(r Request) (Pair, error) {
	if now := time.Now(); now.Before(a.Cert.NotBefore) || now.After(a.Cert.NotAfter) {
		return Pair{}, fmt.Errorf("the CA certificate is valid only from %s to %s: certificates signed now would be rejected",
			a.Cert.NotBefore.UTC().Format(time.RFC3339), a.Cert.NotAfter.UTC().Format(time.RFC3339))
	}
	if r.To.After(a.Cert.NotAfter) {
		r.To = a.Cert.NotAfter
	}
	template := &x509.Certificate{
		Subject:               pkix.Name{CommonName: r.Name},
		NotBefore:             r.From,
		NotAfter:              r.To,
		KeyUsage:              x509.KeyUsageDigitalSignature,
		BasicConstraintsValid: true,
	}
	for _, host := range r.Hosts {
		if ip := net.ParseIP(host); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, host)
		}
	}
	if r.Server {
		template.ExtKeyUsage = append(template.ExtKeyUsage, x509.ExtKeyUsageServerAuth)
	}
	if r.Client {
		template.ExtKeyUsage = append(template.ExtKeyUsage, x509.ExtKeyUsageClientAuth)
	}
	_, pair, _, err := createCertificate(template, a)
	return pair, err
}

// createCertificate creates a key and its certificate. Without an authority, the certificate is self-signed.
func createCertificate(template *x509.Certificate, by *Authority) (*x509.Certificate, Pair, crypto.Signer, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, Pair{}, nil, err
	}
	template.SerialNumber, err = rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 127))
	if err != nil {
		return nil, Pair{}, nil, err
	}
	template.SerialNumber.Add(template.SerialNumber, big.NewInt(1)) // not zero
	parent := template
	signer := crypto.Signer(key)
	if by != nil {
		parent = by.Cert
		signer = by.key
	}
	der, err := x509.CreateCertificate(rand.Reader, template, parent, key.Public(), signer)
	if err != nil {
		return nil, Pair{}, nil, err
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, Pair{}, nil, err
	}
	secret, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, Pair{}, nil, err
	}
	return cert, Pair{
		Cert: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}),
		Key:  pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: secret}),
	}, key, nil
}
