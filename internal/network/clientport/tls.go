package clientport

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/credentials"

	"github.com/semanode/sema/internal/telemetry/ratelimit"
)

// tlsCreds log which clients were refused in the TLS handshake, and why, as gRPC does not. They
// also see to it that the client learns the reason.
type tlsCreds struct {
	credentials.TransportCredentials
	log  *ratelimit.Logger
	http bool // clients may speak HTTP/1.1
}

// ServerHandshake implements [credentials.TransportCredentials].
func (c tlsCreds) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	handshake := &handshakeConn{Conn: raw}
	conn, info, err := c.TransportCredentials.ServerHandshake(handshake)
	if err == nil {
		handshake.over = true
		return conn, info, nil
	}
	if !errors.Is(err, io.EOF) && !errors.Is(err, net.ErrClosed) { // neither a probe, nor closed by the listener
		c.log.Warn("rejected client connection", "from", raw.RemoteAddr(), "reason", clientFault(err))
		if c.http && isPlainHTTP(err) {
			_ = raw.SetWriteDeadline(time.Now().Add(hangupTime)) // it takes the answer, or goes without
			_, _ = io.WriteString(raw, httpsAnswer)
		}
		awaitHangup(raw, err)
	}
	_ = raw.Close()
	return nil, nil, err
}

// Clone implements [credentials.TransportCredentials].
func (c tlsCreds) Clone() credentials.TransportCredentials {
	return tlsCreds{c.TransportCredentials.Clone(), c.log, c.http}
}

// handshakeConn stays open when the handshake fails, so that [awaitHangup] can read from it.
type handshakeConn struct {
	net.Conn
	over bool // set before the connection is used by anybody else
}

// Close implements [net.Conn].
func (c *handshakeConn) Close() error {
	if !c.over {
		return nil
	}
	return c.Conn.Close()
}

// How long a refused client has to hang up, and how much it may send meanwhile.
var hangupTime = 250 * time.Millisecond // a variable for tests

const hangupBytes = 64 << 10

// awaitHangup waits until a client that was refused in the handshake hangs up. With TLS 1.3 the
// client may think that the handshake has succeeded, and send its first call. If the connection was
// closed with that unread, it would be reset, and the client would find a broken pipe instead of
// the alert that says why it was refused.
func awaitHangup(raw net.Conn, refusal error) {
	var plain tls.RecordHeaderError
	if errors.As(refusal, &plain) && !isPlainHTTP(refusal) || errors.Is(refusal, os.ErrDeadlineExceeded) {
		return // it does not speak TLS and cannot read the alert, or was given time enough
	}
	if raw.SetReadDeadline(time.Now().Add(hangupTime)) == nil {
		_, _ = io.CopyN(io.Discard, raw, hangupBytes)
	}
}

// httpsAnswer is for clients that speak HTTP without TLS.
var httpsAnswer = func() string {
	const why = `{"error":{"code":"INVALID","message":"this port requires TLS: use https"}}`
	return fmt.Sprintf("HTTP/1.1 400 Bad Request\r\nContent-Type: application/json\r\nContent-Length: %d\r\nConnection: close\r\n\r\n%s", len(why), why)
}()

// isPlainHTTP reports whether a handshake has failed because the client speaks HTTP/1.1 without TLS.
func isPlainHTTP(err error) bool {
	var plain tls.RecordHeaderError
	if !errors.As(err, &plain) {
		return false
	}
	switch string(plain.RecordHeader[:]) {
	case "GET /", "HEAD ", "POST ", "PUT /", "PATCH", "DELET", "OPTIO":
		return true
	}
	return false
}

func clientFault(err error) error {
	var plain tls.RecordHeaderError
	if isPlainHTTP(err) {
		return errors.New("client sent HTTP without TLS: use https")
	}
	if errors.As(err, &plain) {
		return errors.New("client did not use TLS: set --tls-ca on the client")
	}
	return fmt.Errorf("TLS handshake: %w", err)
}

// tlsWithHTTP are the credentials of gRPC's [credentials.NewTLS], but let in clients that speak HTTP/1.1, too.
type tlsWithHTTP struct {
	credentials.TransportCredentials
	config *tls.Config
}

func newTLSWithHTTP(config *tls.Config) tlsWithHTTP {
	both := withHTTP(config)
	if choose := both.GetConfigForClient; choose != nil {
		both.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			chosen, err := choose(hello)
			if err != nil || chosen == nil {
				return nil, err
			}
			return withHTTP(chosen), nil
		}
	}
	return tlsWithHTTP{credentials.NewTLS(config), both}
}

// withHTTP returns a copy of a configuration that offers both protocols. Clients of gRPC know only h2. Whoever knows
// both, such as browsers and curl, wants HTTP/1.1 here: over h2 this port has nothing but gRPC.
func withHTTP(config *tls.Config) *tls.Config {
	c := config.Clone()
	c.NextProtos = []string{"http/1.1", "h2"}
	if c.MinVersion == 0 {
		c.MinVersion = tls.VersionTLS12
	}
	if c.CipherSuites == nil {
		c.CipherSuites = http2Suites
	}
	return c
}

// http2Suites has the cipher suites that HTTP/2 allows (RFC 9113, appendix A), of those that Go calls secure.
var http2Suites = func() (ids []uint16) {
	for _, suite := range tls.CipherSuites() {
		if slices.Contains(suite.SupportedVersions, tls.VersionTLS13) || strings.HasPrefix(suite.Name, "TLS_ECDHE_") && !strings.Contains(suite.Name, "_CBC_") {
			ids = append(ids, suite.ID)
		}
	}
	return ids
}()

// ServerHandshake implements [credentials.TransportCredentials]. Unlike gRPC's, it lets in clients that say nothing
// about protocols (ALPN), as many for HTTP/1.1 do not.
func (c tlsWithHTTP) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn := tls.Server(raw, c.config)
	if err := conn.Handshake(); err != nil { // within the connection's deadline
		_ = conn.Close() // the reason is err
		return nil, nil, err
	}
	return conn, credentials.TLSInfo{State: conn.ConnectionState(), CommonAuthInfo: credentials.CommonAuthInfo{SecurityLevel: credentials.PrivacyAndIntegrity}}, nil
}

// Clone implements [credentials.TransportCredentials].
func (c tlsWithHTTP) Clone() credentials.TransportCredentials {
	return tlsWithHTTP{c.TransportCredentials.Clone(), c.config.Clone()}
}
