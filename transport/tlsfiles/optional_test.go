package tlsfiles_test

import (
	"crypto/tls"
	"net"
	"testing"

	"github.com/semanode/sema/internal/testutil/pkitest"
	"github.com/semanode/sema/transport/tlsfiles"
)

// With Optional, a client needs no certificate, but one from another CA is still rejected.
func TestOptionalClientCertificate(t *testing.T) {
	ca := pkitest.New(t)
	other := pkitest.New(t)
	dir := newTLSDir(t)
	dir.put(ca.Issue(nil), ca.PEM)
	for _, optional := range []bool{false, true} {
		cfg := dir.config()
		cfg.Use = tlsfiles.Server
		cfg.Optional = optional
		files, err := tlsfiles.Open(cfg)
		if err != nil {
			t.Fatal(err)
		}
		defer files.Close()
		for name, c := range map[string]struct {
			certs []tls.Certificate
			in    bool
		}{
			"no certificate": {nil, optional},
			"a certificate":  {ca.Config(pkitest.AsClient).Certificates, true},
			"another CA":     {other.Config(pkitest.AsClient).Certificates, false},
		} {
			client := ca.Config(nil).Clone()
			client.ServerName = "node.sema"
			client.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
				if c.certs == nil {
					return new(tls.Certificate), nil
				}
				return &c.certs[0], nil
			}
			here, there := net.Pipe()
			handshake := make(chan error, 1)
			go func() {
				handshake <- tls.Server(there, files.Server()).Handshake()
				there.Close()
			}()
			conn := tls.Client(here, client)
			_ = conn.Handshake() // in TLS 1.3, the server may reject the certificate after the handshake
			go func() { _, _ = conn.Read(make([]byte, 1)) }()
			if err := <-handshake; (err == nil) != c.in {
				t.Errorf("optional %v, %s: %v, want accepted = %v", optional, name, err, c.in)
			}
			here.Close()
		}
	}
}
