//go:build unix

package peer

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/semanode/sema/internal/lib/network/pki"
)

// certificates holds what a system needs for mutual TLS. All systems use the same kind of
// certificate (ECDSA P-256), and all nodes of a system share one.
type certificates struct {
	ca, cert, key string // PEM files for the nodes
	client        *tls.Config
	clientFiles   *TLSFiles
}

// TLSFiles holds the paths of a client's PEM files.
type TLSFiles struct{ CA, Cert, Key string }

// Load returns a configuration for mutual TLS. It has no session cache, so every connection needs a full handshake.
func (f TLSFiles) Load() (*tls.Config, error) {
	pair, err := tls.LoadX509KeyPair(f.Cert, f.Key)
	if err != nil {
		return nil, err
	}
	ca, err := os.ReadFile(f.CA)
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(ca) {
		return nil, fmt.Errorf("%s contains no certificate", f.CA)
	}
	return &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{pair}}, nil
}

// newCertificates creates a CA, a node certificate and a client certificate, and writes their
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
	c := certificates{
		ca: filepath.Join(dir, "ca.pem"), cert: filepath.Join(dir, "node.pem"), key: filepath.Join(dir, "node-key.pem"),
	}
	c.clientFiles = &TLSFiles{CA: c.ca, Cert: filepath.Join(dir, "client.pem"), Key: filepath.Join(dir, "client-key.pem")}
	err = errors.Join(os.WriteFile(c.ca, root.Cert, 0o600), os.WriteFile(c.cert, node.Cert, 0o600),
		os.WriteFile(c.key, node.Key, 0o600), os.WriteFile(c.clientFiles.Cert, worker.Cert, 0o600),
		os.WriteFile(c.clientFiles.Key, worker.Key, 0o600))
	if err != nil {
		return certificates{}, err
	}
	c.client, err = c.clientFiles.Load()
	return c, err
}
