//go:build unix

package peer

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"os"
	"path/filepath"
	"time"

	"github.com/semanode/sema/internal/network/pki"
)

// certificates holds what a system needs for mutual TLS. All systems use the same kind of
// certificate (ECDSA P-256), and all nodes of a system share one.
type certificates struct {
	ca, cert, key string // PEM files for the nodes
	client        *tls.Config
}

// newCertificates creates a CA, a node certificate and a client certificate, and writes the nodes'
// files to dir.
func newCertificates(dir string) (certificates, error) {
	from, to := pki.Valid(24 * time.Hour)
	ca, root, err := pki.NewAuthority("bench", from, to)
	if err != nil {
		return certificates{}, err
	}
	node, err := ca.Issue(pki.Request{Name: "node", Hosts: []string{"127.0.0.1", "node.sema"}, Server: true, Client: true,
		From: from, To: to})
	if err != nil {
		return certificates{}, err
	}
	worker, err := ca.Issue(pki.Request{Name: "worker", Client: true, From: from, To: to})
	if err != nil {
		return certificates{}, err
	}
	pair, err := worker.TLS()
	if err != nil {
		return certificates{}, err
	}
	c := certificates{
		ca: filepath.Join(dir, "ca.pem"), cert: filepath.Join(dir, "node.pem"), key: filepath.Join(dir, "node-key.pem"),
		client: &tls.Config{RootCAs: x509.NewCertPool(), Certificates: []tls.Certificate{pair}},
	}
	c.client.RootCAs.AddCert(ca.Cert)
	return c, errors.Join(os.WriteFile(c.ca, root.Cert, 0o600), os.WriteFile(c.cert, node.Cert, 0o600),
		os.WriteFile(c.key, node.Key, 0o600))
}
