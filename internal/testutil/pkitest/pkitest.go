// Package pkitest creates valid and invalid certificates for tests.
package pkitest

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/semanode/sema/internal/lib/network/pki"
)

// CA is a certificate authority.
type CA struct {
	t         testing.TB
	authority *pki.Authority
	PEM       []byte
}

// New creates an authority that is valid for a year.
func New(t testing.TB) *CA {
	t.Helper()
	from, to := pki.Valid(365 * 24 * time.Hour)
	authority, pair, err := pki.NewAuthority("authority of "+t.Name(), from, to)
	if err != nil {
		t.Fatal(err)
	}
	return &CA{t, authority, pair.Cert}
}

// Pool returns a pool that trusts the authority.
func (ca *CA) Pool() *x509.CertPool {
	pool := x509.NewCertPool()
	pool.AddCert(ca.authority.Cert)
	return pool
}

// Issue creates a certificate for a node on this machine. change may alter the request.
func (ca *CA) Issue(change func(*pki.Request)) pki.Pair {
	ca.t.Helper()
	r := pki.Request{Name: "a node", Hosts: []string{"node.sema", "127.0.0.1"}, Server: true, Client: true}
	r.From, r.To = pki.Valid(24 * time.Hour)
	if change != nil {
		change(&r)
	}
	pair, err := ca.authority.Issue(r)
	if err != nil {
		ca.t.Fatal(err)
	}
	return pair
}

// Cert is Issue with a result for crypto/tls.
func (ca *CA) Cert(change func(*pki.Request)) tls.Certificate {
	ca.t.Helper()
	cert, err := ca.Issue(change).TLS()
	if err != nil {
		ca.t.Fatal(err)
	}
	return cert
}

// Config returns the TLS configuration of a node or client with such a certificate.
func (ca *CA) Config(change func(*pki.Request)) *tls.Config {
	ca.t.Helper()
	return &tls.Config{Certificates: []tls.Certificate{ca.Cert(change)}, RootCAs: ca.Pool(), MinVersion: tls.VersionTLS13}
}

// Chain creates a node's certificate, an intermediate CA and a root CA that expire after the given durations, in any
// order. They are named "leaf", "intermediate" and "root". The pair contains the first two.
func Chain(t testing.TB, leaf, intermediate, root time.Duration) (pair pki.Pair, rootPEM []byte) {
	t.Helper()
	var parent *x509.Certificate
	var signer ed25519.PrivateKey
	issue := func(name string, validity time.Duration) []byte {
		public, key, keyErr := ed25519.GenerateKey(nil)
		cert := &x509.Certificate{Subject: pkix.Name{CommonName: name}, DNSNames: []string{"node.sema"},
			BasicConstraintsValid: true, IsCA: name != "leaf"}
		cert.NotBefore, cert.NotAfter = pki.Valid(validity)
		if parent == nil {
			parent = cert
			signer = key
		}
		der, certErr := x509.CreateCertificate(rand.Reader, cert, parent, public, signer)
		secret, err := x509.MarshalPKCS8PrivateKey(key)
		if err := errors.Join(keyErr, certErr, err); err != nil {
			t.Fatal(err)
		}
		parent = cert
		signer = key
		pair.Key = pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: secret})
		return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	}
	rootPEM = issue("root", root)
	issuer := issue("intermediate", intermediate)
	pair.Cert = append(issue("leaf", leaf), issuer...)
	return pair, rootPEM
}

// AsClient changes a request into one for a client's certificate.
func AsClient(r *pki.Request) {
	r.Name = "a client"
	r.Hosts = nil
	r.Server = false
}

// Write replaces a file atomically.
func Write(t testing.TB, path string, data []byte) {
	t.Helper()
	next := filepath.Join(filepath.Dir(path), ".next-"+filepath.Base(path))
	if err := os.WriteFile(next, data, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(next, path); err != nil {
		t.Fatal(err)
	}
}
