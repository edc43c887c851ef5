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

	"github.com/semanode/sema/internal/lib/telemetry/ratelimit"
)

// tlsCreds logs failed TLS handshakes, which gRPC does not. It also makes sure that the client receives
// the reason.
type tlsCreds struct {
	credentials.TransportCredentials
	log  *ratelimit.Logger
	http bool // HTTP/1.1 clients are allowed
}

func (c tlsCreds) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	handshake := &handshakeConn{Conn: raw}
	conn, info, err := c.TransportCredentials.ServerHandshake(handshake)
	if err == nil {
		handshake.awaitsResponse = false
		handshake.done = true
		return conn, info, nil
	}
	if !errors.Is(err, io.EOF) && !errors.Is(err, net.ErrClosed) { // neither a probe, nor closed by the listener
		fields := append(rejectedCertificateFields(err), "from", raw.RemoteAddr(), "reason", explainHandshakeError(err))
		c.log.Warn("rejected client connection", fields...)
		if c.http && isPlainHTTP(err) {
			_ = raw.SetWriteDeadline(time.Now().Add(hangupTime)) // best effort
			_, _ = io.WriteString(raw, httpsRequiredResponse)
		}
		awaitHangup(raw, err)
	}
	_ = raw.Close()
	return nil, nil, err
}

func (c tlsCreds) Clone() credentials.TransportCredentials {
	return tlsCreds{c.TransportCredentials.Clone(), c.log, c.http}
}

// withAdmission returns a copy of config whose handshakes wait for [admission] once they have read the ClientHello.
func withAdmission(config *tls.Config) *tls.Config {
	c := config.Clone()
	c.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		conn := hello.Conn.(*handshakeConn)
		if err := conn.awaitAdmission(starting); err != nil {
			return nil, err
		}
		conn.awaitsResponse = true
		if config.GetConfigForClient == nil {
			return nil, nil
		}
		return config.GetConfigForClient(hello)
	}
	return c
}

// handshakeConn is the connection of a TLS handshake. It stays open when that fails, so that [awaitHangup] can read from it.
// Its fields do not change once another goroutine can use it.
type handshakeConn struct {
	net.Conn
	awaitsResponse bool // the handshake has started, and nothing has arrived since
	done           bool
}

func (c *handshakeConn) awaitAdmission(stage stage) error {
	if listened, ok := c.Conn.(*listenedConn); ok {
		return listened.awaitAdmission(stage)
	}
	return nil // the port has no limits
}

func (c *handshakeConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if err != nil || !c.awaitsResponse {
		return n, err
	}
	c.awaitsResponse = false
	if err := c.awaitAdmission(finishing); err != nil {
		return 0, err
	}
	return n, nil
}

func (c *handshakeConn) Close() error {
	if !c.done {
		return nil
	}
	return c.Conn.Close()
}

// hangupTime and hangupBytes limit how long a rejected client may stay connected, and how much it may
// send in that time.
var hangupTime = 250 * time.Millisecond // a variable for tests

const hangupBytes = 64 << 10

// awaitHangup waits for a client to disconnect after a failed handshake. With TLS 1.3, the client may
// consider the handshake successful and send its first call. Closing the connection with that data
// unread would reset it, and the client would see a broken pipe instead of the alert that explains the
// rejection.
func awaitHangup(raw net.Conn, handshakeErr error) {
	_, notTLS := errors.AsType[tls.RecordHeaderError](handshakeErr)
	unknownProtocol := notTLS && !isPlainHTTP(handshakeErr)
	if unknownProtocol || errors.Is(handshakeErr, os.ErrDeadlineExceeded) {
		return // the client cannot read a TLS alert, or has already timed out
	}
	if raw.SetReadDeadline(time.Now().Add(hangupTime)) == nil {
		_, _ = io.CopyN(io.Discard, raw, hangupBytes)
	}
}

// httpsRequiredResponse is sent to clients that use plain HTTP on a TLS port.
var httpsRequiredResponse = func() string {
	const why = `{"error":{"code":"INVALID","message":"this port requires TLS: use https"}}`
	return fmt.Sprintf("HTTP/1.1 400 Bad Request\r\nContent-Type: application/json\r\nContent-Length: %d\r\nConnection: close\r\n\r\n%s",
		len(why), why)
}()

// isPlainHTTP reports whether a handshake has failed because the client speaks HTTP/1.1 without TLS.
func isPlainHTTP(err error) bool {
	plain, ok := errors.AsType[tls.RecordHeaderError](err)
	return ok &&
		slices.Contains([]string{"GET /", "HEAD ", "POST ", "PUT /", "PATCH", "DELET", "OPTIO"}, string(plain.RecordHeader[:]))
}

func explainHandshakeError(err error) error {
	if isPlainHTTP(err) {
		return errors.New("client sent HTTP without TLS: use https")
	}
	if _, ok := errors.AsType[tls.RecordHeaderError](err); ok {
		return errors.New("client did not use TLS: set --tls-ca on the client (Config.Credentials)")
	}
	return fmt.Errorf("TLS handshake: %w", err)
}

// tlsWithHTTP is like [credentials.NewTLS], but also accepts HTTP/1.1 clients.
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

// withHTTP returns a copy of config that offers both protocols and prefers HTTP/1.1. gRPC clients offer
// only h2. Clients that offer both, such as browsers and curl, need HTTP/1.1, because this port serves
// only gRPC over h2.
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

// http2Suites lists the cipher suites that Go considers secure and that HTTP/2 allows (RFC 9113,
// appendix A).
var http2Suites = func() (ids []uint16) {
	for _, suite := range tls.CipherSuites() {
		ephemeralAEAD := strings.HasPrefix(suite.Name, "TLS_ECDHE_") && !strings.Contains(suite.Name, "_CBC_")
		if slices.Contains(suite.SupportedVersions, tls.VersionTLS13) || ephemeralAEAD {
			ids = append(ids, suite.ID)
		}
	}
	return ids
}()

// ServerHandshake implements [credentials.TransportCredentials]. Unlike gRPC's implementation, it
// accepts clients without ALPN, which many HTTP/1.1 clients omit.
func (c tlsWithHTTP) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn := tls.Server(raw, c.config)
	if err := conn.Handshake(); err != nil { // within the connection's deadline
		_ = conn.Close() // err is more informative
		return nil, nil, err
	}
	return conn, credentials.TLSInfo{State: conn.ConnectionState(),
		CommonAuthInfo: credentials.CommonAuthInfo{SecurityLevel: credentials.PrivacyAndIntegrity}}, nil
}

func (c tlsWithHTTP) Clone() credentials.TransportCredentials {
	return tlsWithHTTP{c.TransportCredentials.Clone(), c.config.Clone()}
}
