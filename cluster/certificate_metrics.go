package cluster

import (
	"crypto/tls"
	"crypto/x509"
	"time"
)

var (
	descCertificate      = describe("certificate_not_after_seconds", "Expiry of the TLS certificate on the client or peer port, as a Unix timestamp. Absent without TLS.", "port")
	descCertificateBegin = describe("certificate_not_before_seconds", "Start of the validity period of the TLS certificate on the client or peer port, as a Unix timestamp.", "port")
)

// certificates exports the validity periods of the node's current certificates.
func (m metrics) certificates(out metricWriter) {
	if m.node.cfg.PeerTLS != nil {
		out.certificateValidity("raft", m.node.cfg.PeerTLS())
	}
	if c := m.node.cfg.TLS; c != nil {
		if c.GetConfigForClient != nil {
			if current := probeTLSConfig(c); current != nil {
				c = current
			}
		}
		out.certificateValidity("grpc", c)
	}
}

// probeTLSConfig calls c.GetConfigForClient without a client, and returns nil if that fails. The
// callback belongs to the embedding program and may panic without a connection, which must not crash
// the process.
func probeTLSConfig(c *tls.Config) (current *tls.Config) {
	defer func() {
		if recover() != nil {
			current = nil
		}
	}()
	current, err := c.GetConfigForClient(&tls.ClientHelloInfo{})
	if err != nil {
		return nil
	}
	return current
}

func (s metricWriter) certificateValidity(port string, c *tls.Config) {
	if c == nil || len(c.Certificates) == 0 {
		return
	}
	leaf := c.Certificates[0].Leaf
	if leaf == nil && len(c.Certificates[0].Certificate) > 0 {
		leaf, _ = x509.ParseCertificate(c.Certificates[0].Certificate[0]) // nil on error, in which case handshakes fail too
	}
	if leaf != nil {
		s.gauge(descCertificate, float64(leaf.NotAfter.UnixNano())/float64(time.Second), port)
		s.gauge(descCertificateBegin, float64(leaf.NotBefore.UnixNano())/float64(time.Second), port)
	}
}
