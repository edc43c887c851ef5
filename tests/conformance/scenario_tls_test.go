//go:build linux

package conformance

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/semanode/sema/tests/conformance/internal/nodes"
	"github.com/semanode/sema/tests/conformance/protocol"
)

// certificates: a client accepts and rejects the certificates of tlsCases.
func certificates(s *scene) {
	blocker := s.rival(job).awaitAcquired() // so that a client which loses its connection leaves no lock behind
	var wrong []error
	for _, c := range tlsCases {
		if !c.appliesTo(s.config.Name) {
			continue
		}
		if err := s.checkCertificate(c); err != nil {
			wrong = append(wrong, fmt.Errorf("%s: %w", c.name, err))
		}
	}
	s.must(errors.Join(wrong...))
	s.awaitLock(job, "without waiters", func(lock nodes.Lock) bool { return len(lock.Queue) == 0 })
	blocker.release()
}

func (c tlsCase) appliesTo(driver string) bool {
	if strings.HasPrefix(c.host, "::") && !hasIPv6() {
		return false
	}
	return c.only == nil || slices.ContainsFunc(c.only, func(prefix string) bool { return strings.HasPrefix(driver, prefix) })
}

var hasIPv6 = sync.OnceValue(func() bool {
	listener, err := net.Listen("tcp", "[::1]:0")
	return err == nil && listener.Close() == nil
})

// errExpiredEarly reports that a case could not test a second connection.
var errExpiredEarly = errors.New("the certificate expired before the client's first connection: use an idle machine")

// checkCertificate runs a case. If its certificate expires too early, it repeats the case with a longer lifetime.
func (s *scene) checkCertificate(c tlsCase) error {
	for _, lifetime := range []time.Duration{2 * time.Second, 8 * time.Second, 32 * time.Second} {
		if err := s.presentCertificate(c, lifetime); !errors.Is(err, errExpiredEarly) {
			return err
		}
	}
	return errExpiredEarly
}

// presentCertificate connects a new client to a node with the certificate of a case. The lifetime applies only if the case reconnects.
func (s *scene) presentCertificate(c tlsCase, lifetime time.Duration) error {
	issue := c.issue
	if issue == nil {
		issue = issuedBy(nil, forHosts(c.hosts...))
	}
	certs := issue()
	if c.reconnects {
		certs.trusted[0] = certs.trusted[0].sign(certs.root, expiringIn(lifetime))
	}
	front := s.terminateTLS(c.host, certs)
	defer front.close()

	client := &client{scene: s, driver: s.driver, id: s.uniqueID("client")}
	s.must(s.driver.Send(protocol.Command{
		Op:         protocol.OpOpen,
		Client:     client.id,
		Endpoints:  []string{front.endpoint},
		CA:         s.writeCA(certs.trusted, c.encode),
		Cert:       s.writeKeyPair(certs.client),
		ServerName: c.serverName,
	}))

	if c.reconnects {
		expiry := certs.trusted[0].NotAfter
		accepted, reason := s.triesCertificate(client, front)
		if time.Now().After(expiry) {
			return errExpiredEarly
		}
		if !accepted {
			return fmt.Errorf("the client rejected the certificate before it expired: %s", reason)
		}
		s.sleep(time.Until(expiry) + time.Second)
		front.disconnect()
	}
	accepted, reason := s.triesCertificate(client, front)
	switch {
	case accepted && c.rejected:
		return errors.New("the client accepted the certificate")
	case !accepted && !c.rejected:
		return fmt.Errorf("the client rejected the certificate: %s", reason)
	}
	return nil
}

// certificateError matches the errors of all clients. OpenSSL describes name constraints as subtrees.
var certificateError = regexp.MustCompile(`cert|subtree|unknown ca`)

// triesCertificate acquires until the client has either sent a request or reported an invalid certificate. On a busy
// machine, an acquire can reach its time limit before that.
func (s *scene) triesCertificate(c *client, front *tlsFront) (accepted bool, reason string) {
	wait := 100 * time.Millisecond
	s.eventually(func(context.Context) error {
		a := c.acquire(job, options{wait: wait}).awaitEnded()
		wait *= 2
		accepted = front.requested.Load()
		reason = a.observations().ended.Error
		if accepted || certificateError.MatchString(reason) {
			return nil
		}
		return fmt.Errorf("the client neither sent a request to %s nor rejected its certificate: %s", front.endpoint, reason)
	})
	return accepted, reason
}

// writeCA writes a CA file and returns its path.
func (s *scene) writeCA(trusted []*certificate, encode func([]byte) []byte) string {
	var file []byte
	for _, c := range trusted {
		file = append(file, c.pem()...)
	}
	if encode != nil {
		file = encode(file)
	}
	return s.writePEM(file)
}

// writeKeyPair writes a certificate with its key and returns the path, or "" if c is nil.
func (s *scene) writeKeyPair(c *certificate) string {
	if c == nil {
		return ""
	}
	key := pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: valueOf(x509.MarshalPKCS8PrivateKey(c.key))})
	return s.writePEM(append(c.pem(), key...))
}

func (c *certificate) pem() []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})
}

func (s *scene) writePEM(file []byte) string {
	path := filepath.Join(s.dir, s.uniqueID("tls")+".pem")
	s.must(os.WriteFile(path, file, 0o600))
	return path
}

// tlsFront terminates TLS for the scene's node, so that one node can present every certificate, also an invalid one.
type tlsFront struct {
	endpoint  string
	requested atomic.Bool // a client has sent data after the handshake
	close     func()      // stops accepting connections
	clients   sync.Map    // the set of connections
}

// disconnect closes all connections, and forgets their requests.
func (f *tlsFront) disconnect() {
	for client := range f.clients.Range {
		_ = client.(net.Conn).Close()
	}
	f.requested.Store(false)
}

func (s *scene) terminateTLS(host string, certs pki) *tlsFront {
	pair := tls.Certificate{PrivateKey: certs.chain[0].key}
	for _, c := range certs.chain {
		pair.Certificate = append(pair.Certificate, c.Raw)
	}
	config := &tls.Config{Certificates: []tls.Certificate{pair}, NextProtos: []string{"h2", "http/1.1"}}
	if certs.client != nil {
		config.ClientAuth = tls.RequireAndVerifyClientCert
		config.ClientCAs = x509.NewCertPool()
		config.ClientCAs.AddCert(certs.root.Certificate)
	}
	addr := "127.0.0.1:0"
	if strings.HasPrefix(host, "::1") {
		addr = "[::1]:0"
	}
	listener, err := tls.Listen("tcp", addr, config)
	s.must(err)
	_, port, _ := net.SplitHostPort(listener.Addr().String())
	return s.serveFront(listener, net.JoinHostPort(cmp.Or(host, "127.0.0.1"), port))
}

// serveFront forwards the connections of a listener to the scene's node.
func (s *scene) serveFront(listener net.Listener, endpoint string) *tlsFront {
	front := &tlsFront{endpoint: endpoint}
	front.close = func() { _ = listener.Close() }
	s.tasks.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			s.tasks.Go(func() { front.forward(s.ctx, conn, s.cluster.Endpoints()[0]) })
		}
	})
	return front
}

// forward connects a client to the node at target, until either closes its connection or ctx ends.
func (f *tlsFront) forward(ctx context.Context, client net.Conn, target string) {
	f.clients.Store(client, nil)
	defer client.Close()
	defer context.AfterFunc(ctx, func() { _ = client.Close() })()
	var first [1]byte
	if _, err := io.ReadFull(client, first[:]); err != nil {
		return
	}
	f.requested.Store(true)

	node, err := new(net.Dialer).DialContext(ctx, "tcp", target)
	if err != nil {
		return
	}
	var responses sync.WaitGroup
	responses.Go(func() {
		_, _ = io.Copy(client, node)
		_ = client.Close()
	})
	_, _ = io.Copy(node, io.MultiReader(strings.NewReader(string(first[:])), client))
	_ = node.Close()
	responses.Wait()
}
