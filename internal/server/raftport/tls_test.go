package raftport_test

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/semanode/sema/internal/lib/network/pki"
	"github.com/semanode/sema/internal/server/raftport"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/testutil/pkitest"
	"github.com/semanode/sema/internal/wire/identity"
)

// invalidCerts returns certificates that the raft port rejects, from both servers and clients.
func invalidCerts(t *testing.T, ca *pkitest.CA) map[string]struct {
	cert tls.Certificate
	why  string // the reason that the accepting node logs
} {
	return map[string]struct {
		cert tls.Certificate
		why  string
	}{
		"of another authority":      {pkitest.New(t).Cert(nil), "unknown authority"},
		"expired":                   {ca.Cert(func(r *pki.Request) { r.From, r.To = time.Now().Add(-2*time.Hour), time.Now().Add(-time.Hour) }), "expired"},
		"not yet valid":             {ca.Cert(func(r *pki.Request) { r.From = time.Now().Add(time.Hour) }), "not yet valid"},
		"a client's":                {ca.Cert(pkitest.AsClient), "do not include node.sema"},
		"a client's with the name":  {ca.Cert(func(r *pki.Request) { r.Server = false }), "not valid for server authentication"},
		"a server's with the name":  {ca.Cert(func(r *pki.Request) { r.Client = false }), "incompatible key usage"},
		"a node's without the name": {ca.Cert(func(r *pki.Request) { r.Hosts = []string{"127.0.0.1"} }), "do not include node.sema"},
		"for a similar host name":   {ca.Cert(func(r *pki.Request) { r.Hosts = []string{"node.sema.example.com"} }), "do not include node.sema"},
	}
}

// This test tries every kind of invalid certificate, as a client and as a server.
func TestMuxRequiresNodeCertificates(t *testing.T) {
	testutil.Slow(t)
	ca := pkitest.New(t)
	m, log := newTLSMux(t, ca.Config(nil))
	t.Run("a node", func(t *testing.T) {
		other, _ := newTLSMux(t, ca.Config(nil))
		if err := dialBothWays(other, m); err != nil {
			t.Fatal(err)
		}
	})
	tryHandshake := func(t *testing.T, change func(*tls.Config)) error {
		c := ca.Config(nil)
		c.ServerName = identity.NodeName
		c.NextProtos = []string{"sema-node"}
		change(c)
		conn, err := tls.Dial("tcp", m.Addr().String(), c)
		if err != nil {
			return err
		}
		defer conn.Close()
		if err := conn.SetDeadline(time.Now().Add(testutil.Timeout)); err != nil {
			t.Fatal(err)
		}
		if _, err := conn.Write(hello); err != nil {
			return err
		}
		_, err = io.ReadFull(conn, make([]byte, 1))
		return err
	}
	if err := tryHandshake(t, func(*tls.Config) {}); err != nil {
		t.Fatalf("a valid handshake failed, so the cases below would prove nothing: %v", err)
	}
	refused := func(name, why string, change func(*tls.Config)) {
		t.Run(name, func(t *testing.T) {
			start := len(log.String())
			if err := tryHandshake(t, change); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
				t.Fatalf("got %v, want a rejection", err)
			}
			testutil.Until(t, "the log contains "+why, func() bool { return strings.Contains(log.String()[start:], why) })
		})
	}
	for name, s := range invalidCerts(t, ca) {
		refused(name, s.why, func(c *tls.Config) { c.Certificates = []tls.Certificate{s.cert} })
		t.Run("to a node that is "+name, func(t *testing.T) { expectServerRejected(t, ca, s.cert) })
	}
	refused("no certificate", "didn't provide a certificate", func(c *tls.Config) { c.Certificates = nil })
	refused("an older TLS", "unsupported versions", func(c *tls.Config) {
		c.MinVersion = tls.VersionTLS12
		c.MaxVersion = tls.VersionTLS12
	})
	refused("another protocol", "unsupported application protocols", func(c *tls.Config) { c.NextProtos = []string{"h2"} })
	refused("no protocol", "did not negotiate Sema's peer protocol", func(c *tls.Config) { c.NextProtos = nil })
}

// dialBothWays connects a to b, and b to a.
func dialBothWays(a, b *raftport.Mux) error {
	for _, pair := range [][2]*raftport.Mux{{a, b}, {b, a}} {
		conn, err := pair[0].Dial(context.Background(), raftport.RaftStream, pair[1].Addr().String(), "")
		if err != nil {
			return err
		}
		conn.Close()
	}
	return nil
}

// expectServerRejected fails the test if a node accepts a server with this certificate.
func expectServerRejected(t *testing.T, ca *pkitest.CA, cert tls.Certificate) {
	lis := tls.NewListener(listen(t), &tls.Config{Certificates: []tls.Certificate{cert}, NextProtos: []string{"sema-node"}})
	done := make(chan struct{})
	go func() {
		defer close(done)
		for {
			conn, err := lis.Accept()
			if err != nil {
				return
			}
			_ = conn.SetDeadline(time.Now().Add(testutil.Timeout))
			if _, err := io.ReadFull(conn, make([]byte, len(hello))); err == nil {
				_, _ = conn.Write([]byte{1}) // codeOK
			}
			_ = conn.Close()
		}
	}()
	defer func() { lis.Close(); <-done }()
	m, _ := newTLSMux(t, ca.Config(nil))
	conn, err := m.Dial(context.Background(), raftport.RaftStream, lis.Addr().String(), "")
	if err == nil {
		conn.Close()
		t.Fatal("the server's certificate was accepted")
	}
	t.Log(err)
}

// If only one of two nodes uses TLS, both report that.
func TestTLSMismatchIsReported(t *testing.T) {
	ca := pkitest.New(t)
	secure, secureLog := newTLSMux(t, ca.Config(nil))
	plain, plainLog := newTLSMux(t, nil)
	for _, tc := range []struct {
		name     string
		from, to *raftport.Mux
		err      string
		log      *testutil.Buffer // of the node that is dialled
	}{
		{"plain text to TLS", plain, secure, "one of the two nodes uses TLS", secureLog},
		{"TLS to plain text", secure, plain, "check that it uses TLS", plainLog},
	} {
		t.Run(tc.name, func(t *testing.T) {
			_, err := tc.from.Dial(context.Background(), raftport.RaftStream, tc.to.Addr().String(), "")
			wrongError := err != nil && !strings.Contains(err.Error(), tc.err) && !strings.Contains(err.Error(), "reset")
			if err == nil || wrongError {
				t.Errorf("Dial returned %v", err)
			}
			testutil.Until(t, "the accepting node logs the mismatch", func() bool { return strings.Contains(tc.log.String(), "one of the two nodes uses TLS") })
		})
	}
}

// The certificate and the CA can be replaced while the mux is in use.
func TestRenewedPeerTLS(t *testing.T) {
	before := pkitest.New(t)
	after := pkitest.New(t)
	var mu sync.Mutex
	current := before.Config(nil)
	m := raftport.NewMux(raftport.MuxConfig{Listener: listen(t), TLS: func() *tls.Config {
		mu.Lock()
		defer mu.Unlock()
		return current
	}})
	m.Found([16]byte{1})
	m.Admit("n1")
	defer m.Close()
	old, _ := newTLSMux(t, before.Config(nil))
	renewed, _ := newTLSMux(t, after.Config(nil))
	if err := dialBothWays(m, old); err != nil {
		t.Fatal(err)
	}
	if err := dialBothWays(m, renewed); err == nil {
		t.Fatal("an unknown CA was trusted")
	}
	mu.Lock()
	current = after.Config(nil)
	mu.Unlock()
	if err := dialBothWays(m, renewed); err != nil {
		t.Fatal(err)
	}
	if err := dialBothWays(m, old); err == nil {
		t.Fatal("the previous CA is still trusted")
	}
}

// Nodes that are killed or paused abort their handshakes. That must not be logged as a rejection.
func TestDisconnectIsNotLogged(t *testing.T) {
	m, log := newTLSMux(t, pkitest.New(t).Config(nil))
	dial := func() *net.TCPConn {
		conn, err := net.DialTCP("tcp", nil, m.Addr().(*net.TCPAddr))
		if err != nil {
			t.Fatal(err)
		}
		return conn
	}
	closed := dial()
	reset := dial()
	if err := errors.Join(closed.Close(), reset.SetLinger(0), reset.Close()); err != nil {
		t.Fatal(err)
	}
	invalid := dial()
	defer invalid.Close()
	if _, err := io.WriteString(invalid, strings.Repeat("nonsense", 20)); err != nil {
		t.Fatal(err)
	}
	testutil.Until(t, "the invalid connection is logged", func() bool { return strings.Contains(log.String(), invalid.LocalAddr().String()) })
	if strings.Count(log.String(), "rejected a connection") != 1 {
		t.Errorf("want only the invalid connection to be logged:\n%s", log)
	}
}
