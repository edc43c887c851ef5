package tlsfiles_test

import (
	"crypto/tls"
	"errors"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema/internal/testutil/pkitest"
	"github.com/semanode/sema/transport/tlsfiles"
)

// A client whose certificate is rejected receives the reason, even if the server closes the connection
// before the client's first write.
func TestWriteReportsRejectedCertificate(t *testing.T) {
	ca := pkitest.New(t)
	another := pkitest.New(t)
	f := newTLSDir(t)
	f.put(another.Issue(pkitest.AsClient), ca.PEM)
	cfg := f.config()
	cfg.Use = tlsfiles.Client
	files, err := tlsfiles.Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer files.Close()

	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	closed := make(chan error, 1)
	go func() {
		raw, err := listener.Accept()
		if err == nil {
			server := ca.Config(nil)
			server.ClientAuth = tls.RequireAndVerifyClientCert
			server.ClientCAs = ca.Pool()
			server.NextProtos = []string{"h2"}
			err = tls.Server(raw, server).Handshake()
			raw.Close()
		}
		closed <- err
	}()
	raw, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer raw.Close()
	conn, _, err := files.Credentials("").ClientHandshake(t.Context(), "127.0.0.1", raw)
	if err != nil {
		t.Fatal(err)
	}
	if err := <-closed; err == nil {
		t.Fatal("the server accepted a certificate from another CA")
	}
	if err := conn.SetWriteDeadline(time.Now().Add(30 * time.Second)); err != nil {
		t.Fatal(err)
	}
	for err == nil { // the first write succeeds and triggers a reset
		_, err = conn.Write([]byte("hello"))
	}
	if errors.Is(err, os.ErrDeadlineExceeded) || !strings.Contains(err.Error(), "unknown certificate authority") {
		t.Errorf("got %q, want the server's alert", err)
	}
}
