package cluster

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/semanode/sema/internal/lib/network/pki"
	"github.com/semanode/sema/internal/wire"
)

// certificateCheck caches the certificate warnings, so that status requests do not each verify signatures.
type certificateCheck struct {
	mu       sync.Mutex
	at       time.Time
	warnings []string
}

// certificateChains returns the current chains of both ports, and whether the peer CAs reject the peer certificate.
func (n *Node) certificateChains() (peer, client pki.Chain, untrusted bool) {
	peerTLS := &tls.Config{}
	clientTLS := cmp.Or(n.cfg.TLS, &tls.Config{})
	if n.cfg.PeerTLS != nil {
		peerTLS = cmp.Or(n.cfg.PeerTLS(), peerTLS)
	}
	if clientTLS.GetConfigForClient != nil {
		clientTLS = cmp.Or(probeTLSConfig(clientTLS), clientTLS)
	}
	peer, untrusted = pki.ChainOf(peerTLS, peerTLS.RootCAs)
	client, _ = pki.ChainOf(clientTLS, clientTLS.ClientCAs, peerTLS.RootCAs) // only clients need to trust its CA
	return peer, client, untrusted
}

// certificateWarnings reports certificates that new connections reject, or soon will. Open connections hide that.
func (n *Node) certificateWarnings() (warnings []string) {
	check := &n.certificates
	check.mu.Lock()
	defer check.mu.Unlock()
	if time.Since(check.at) < warningPeriod {
		return check.warnings
	}
	peer, client, untrusted := n.certificateChains()
	if untrusted {
		warnings = append(warnings, fmt.Sprintf(wire.UntrustedCertificateWarning+" %q, so nodes with "+
			"that file cannot reconnect to it: add its CA %q to the file, or renew the certificate", peer[0].Subject, peer[0].Issuer))
	}
	for _, cert := range slices.Concat(peer, client) {
		if warning := expiryWarning(cert); warning != "" && !slices.Contains(warnings, warning) {
			warnings = append(warnings, warning)
		}
	}
	check.at = time.Now()
	check.warnings = warnings
	return warnings
}

// tlsFileWarnings warns while this node cannot reload its TLS files. Package tlsfiles logs the details.
func (n *Node) tlsFileWarnings() []string {
	rejected := n.cfg.Host.TLSFilesRejected
	if rejected == nil || !rejected() {
		return nil
	}
	return []string{wire.TLSFilesWarning + ", so the previous certificates still apply, and the node would not restart: " +
		"correct the error that its log shows"}
}

// expiryWarning returns a warning if the renewal of cert is overdue, by the rule of the alert SemaCertificateExpires.
func expiryWarning(cert *x509.Certificate) string {
	kind := "certificate"
	fix := "renew it"
	date := cert.NotAfter.UTC().Format(time.RFC3339)
	if cert.IsCA {
		kind = "CA certificate"
		fix = "replace the CA"
	}
	switch left := time.Until(cert.NotAfter); {
	case left < 0:
		return fmt.Sprintf("the %s %q expired at %s, %s: %s", kind, cert.Subject, date, wire.ExpiredCertificateWarning, fix)
	case left < min(14*24*time.Hour, cert.NotAfter.Sub(cert.NotBefore)/5):
		return fmt.Sprintf("the %s %q expires at %s: %s", kind, cert.Subject, date, fix)
	}
	return ""
}
