package tlsfiles

import (
	"context"
	"errors"
	"io"
	"net"
	"syscall"

	"google.golang.org/grpc/credentials"

	"github.com/semanode/sema/internal/lib/system/errno"
)

// fileCredentials wraps gRPC's TLS credentials, and uses the current files for every handshake.
type fileCredentials struct {
	files      *Files
	serverName string
}

func (c *fileCredentials) ClientHandshake(ctx context.Context, authority string, raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	if c.serverName != "" {
		authority = c.serverName
	}
	conn, info, err := credentials.NewTLS(c.files.current.Load().client).ClientHandshake(ctx, authority, raw)
	if err != nil {
		return nil, nil, err
	}
	return &alertConn{conn}, info, nil
}

// alertConn is a client connection that reports the server's TLS alert when a write fails. In TLS 1.3,
// the server verifies the client's certificate after the client has completed its handshake, so it may
// reject the client and close the connection before the first request is written.
type alertConn struct{ net.Conn }

func (c *alertConn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	if errno.Is(err, syscall.EPIPE) || errno.Is(err, syscall.ECONNRESET) {
		// The connection is closed, so this read does not block. A concurrent reader gets the same
		// error, because crypto/tls stores it.
		if _, alert := c.Read(make([]byte, 1)); alert != nil && !errors.Is(alert, io.EOF) {
			err = alert
		}
	}
	return n, err
}

func (c *fileCredentials) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return credentials.NewTLS(c.files.Server()).ServerHandshake(raw)
}

func (c *fileCredentials) Info() credentials.ProtocolInfo {
	return credentials.ProtocolInfo{SecurityProtocol: "tls"}
}

func (c *fileCredentials) Clone() credentials.TransportCredentials {
	return &fileCredentials{c.files, c.serverName}
}

func (c *fileCredentials) OverrideServerName(name string) error {
	c.serverName = name
	return nil
}
