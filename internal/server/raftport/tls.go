package raftport

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"

	"github.com/semanode/sema/internal/wire/identity"
)

// nodeProtocol is the ALPN protocol that nodes negotiate. It rules out connections to or from another
// service that uses the same certificate.
const nodeProtocol = "sema-node"

// CheckNodeTLS returns an error if nodes could not connect to each other with this configuration. See
// [MuxConfig.TLS].
func CheckNodeTLS(c *tls.Config) error {
	var errs []error
	if c == nil {
		return errors.New("the TLS configuration is nil")
	}
	if c.RootCAs == nil { // nil would trust all of the operating system's CAs
		errs = append(errs, errors.New("RootCAs is not set to the CA of the nodes"))
	}
	switch {
	case len(c.Certificates) > 0:
		leaf := c.Certificates[0].Leaf
		var err error
		if leaf == nil && len(c.Certificates[0].Certificate) > 0 {
			leaf, err = x509.ParseCertificate(c.Certificates[0].Certificate[0])
		}
		if err == nil && leaf != nil {
			err = identity.CheckNode(leaf)
		}
		errs = append(errs, err)
	case c.GetCertificate == nil || c.GetClientCertificate == nil:
		errs = append(errs, errors.New("no certificate is set"))
	}
	return errors.Join(errs...)
}

// mutualTLS returns a TLS configuration with the current certificates, authorities and
// VerifyConnection. It overrides all settings that would allow a connection without the
// certificates of two nodes.
func mutualTLS(current func() *tls.Config) (*tls.Config, error) {
	c := current()
	if c == nil || c.RootCAs == nil {
		return nil, errors.New("no TLS configuration with RootCAs for connections between nodes")
	}
	c = c.Clone()
	c.MinVersion = tls.VersionTLS13
	c.NextProtos = []string{nodeProtocol}
	// Every connection must present its certificate.
	c.SessionTicketsDisabled = true
	c.ClientSessionCache = nil
	c.InsecureSkipVerify = false
	c.GetConfigForClient = nil
	c.ClientCAs = c.RootCAs
	c.ClientAuth = tls.RequireAndVerifyClientCert
	c.ServerName = identity.NodeName
	more := c.VerifyConnection
	c.VerifyConnection = func(cs tls.ConnectionState) error {
		if cs.NegotiatedProtocol != nodeProtocol {
			return errors.New("the peer did not negotiate Sema's peer protocol")
		}
		if err := identity.CheckNode(cs.PeerCertificates[0]); err != nil || more == nil {
			return err
		}
		return more(cs)
	}
	return c, nil
}

// tlsHandshake returns the TLS connection, or raw if TLS is disabled. The caller must have set a
// deadline, and must call unlimit once the whole handshake has succeeded.
func (m *Mux) tlsHandshake(raw *muxConn, side func(net.Conn, *tls.Config) *tls.Conn) (_ net.Conn, unlimit func(), err error) {
	if m.cfg.TLS == nil {
		return raw, func() {}, nil
	}
	c, err := mutualTLS(m.cfg.TLS)
	if err != nil {
		return nil, nil, err
	}
	limited := &limitedConn{Conn: raw, left: maxHandshakeBytes}
	conn := side(limited, c)
	if err := conn.Handshake(); err != nil {
		return nil, nil, err
	}
	return conn, limited.unlimit, nil
}

// maxHandshakeBytes limits how much is read from a connection before its handshake has succeeded.
const maxHandshakeBytes = 64 << 10

var errHandshakeBytes = errors.New("the peer sent too much data without completing the handshake")

// limitedConn is a connection that fails after left bytes were read, until unlimit is called.
// unlimit and Read must not run at the same time.
type limitedConn struct {
	net.Conn
	left int // -1 means unlimited
}

func (c *limitedConn) Read(p []byte) (int, error) {
	switch {
	case c.left < 0:
		return c.Conn.Read(p)
	case c.left == 0:
		return 0, errHandshakeBytes
	}
	n, err := c.Conn.Read(p[:min(len(p), c.left)])
	c.left -= n
	return n, err
}

func (c *limitedConn) unlimit() { c.left = -1 }
