package clientport

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/testutil/pkitest"
)

// logged is closed when something is logged.
type logged chan struct{}

func (l logged) Write(p []byte) (int, error) {
	close(l)
	return len(p), nil
}

// connectUntrusted connects a client whose certificate is from another CA. It returns once the client
// has finished its handshake and the server has rejected the certificate. refused receives the server's
// error after the server has closed the connection.
func connectUntrusted(t *testing.T) (raw net.Conn, conn *tls.Conn, refused <-chan error) {
	t.Helper()
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer lis.Close()
	if raw, err = net.Dial("tcp", lis.Addr().String()); err != nil {
		t.Fatal(err)
	}
	accepted, err := lis.Accept()
	if err != nil {
		t.Fatal(err)
	}
	config := pkitest.New(t).Config(nil)
	config.ClientCAs = config.RootCAs
	config.ClientAuth = tls.RequireAndVerifyClientCert
	log := make(logged)
	result := make(chan error, 1)
	creds := New(Config{MaxConns: 1, Logger: hclog.New(&hclog.LoggerOptions{Output: log})}).Credentials(config)
	go func() {
		_, _, err := creds.ServerHandshake(accepted)
		result <- err
	}()
	t.Cleanup(func() { _ = raw.Close() })
	other := pkitest.New(t).Config(pkitest.AsClient)
	other.InsecureSkipVerify = true
	other.NextProtos = []string{"h2"}
	conn = tls.Client(raw, other)
	if err := errors.Join(raw.SetDeadline(time.Now().Add(testutil.Timeout)), conn.Handshake()); err != nil {
		t.Fatalf("TLS 1.3: the client's handshake should succeed: %v", err)
	}
	<-log
	return raw, conn, result
}

func setHangupTime(t *testing.T, d time.Duration) {
	was := hangupTime
	hangupTime = d
	t.Cleanup(func() { hangupTime = was })
}

// The connection stays open until a rejected client has read the reason. With TLS 1.3 the client may
// already be sending by then.
func TestRejectedClientReadsTheReason(t *testing.T) {
	setHangupTime(t, testutil.Timeout)
	raw, conn, refused := connectUntrusted(t)
	for range 50 {
		if _, err := raw.Write([]byte("what a client says first")); err != nil {
			t.Fatalf("the connection was reset before the client read the alert: %v", err)
		}
	}
	if _, err := conn.Read(make([]byte, 1)); err == nil || !strings.Contains(err.Error(), "unknown certificate authority") {
		t.Errorf("got %v, want the reason for the rejection", err)
	}
	_ = raw.Close()
	if err := <-refused; err == nil {
		t.Error("the client was accepted")
	}
}

// A rejected client is disconnected after hangupTime or hangupBytes.
func TestRejectedConnectionIsClosed(t *testing.T) {
	for _, tc := range []struct {
		name    string
		time    time.Duration
		sending bool
	}{{"idle client", 50 * time.Millisecond, false}, {"client keeps sending", testutil.Timeout, true}} {
		t.Run(tc.name, func(t *testing.T) {
			setHangupTime(t, tc.time)
			raw, _, refused := connectUntrusted(t)
			var err error
			if tc.sending {
				for err == nil {
					_, err = raw.Write(make([]byte, 32<<10))
				}
			} else {
				_, err = io.Copy(io.Discard, raw)
			}
			if errors.Is(err, os.ErrDeadlineExceeded) {
				t.Error("the server did not close the connection")
			}
			<-refused
		})
	}
}
