package transport

import (
	"context"
	"net"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/semanode/sema/internal/rpcclient"
)

// Conn is a gRPC connection to a node. It drops the connection when the node stops responding, so
// that calls fail instead of hanging.
type Conn = rpcclient.Conn

// NewConn prepares a connection, as [grpc.NewClient] does.
func NewConn(target string, creds credentials.TransportCredentials, options ...grpc.DialOption) (*Conn, error) {
	return rpcclient.NewConn(target, creds, options...)
}

// Peers maintains one gRPC connection to the Raft port of each other node, and connects on first
// use. It is safe for concurrent use.
type Peers = rpcclient.Peers

// NewPeers returns a Peers that connects with dial.
func NewPeers(dial func(ctx context.Context, addr string) (net.Conn, error)) *Peers {
	return rpcclient.NewPeers(dial)
}

// Sent records whether a call has left this process. A failed call that never left had no effect;
// otherwise its outcome is unknown. gRPC codes do not make this distinction: UNAVAILABLE can mean
// that the connection was refused, or that it broke after the request was sent.
type Sent = rpcclient.Sent

// WatchSent returns a context for one call, and a Sent that tracks that call. The connection must
// have been created with [SentOption].
func WatchSent(ctx context.Context) (context.Context, *Sent) { return rpcclient.WatchSent(ctx) }

// SentOption returns the dial option that enables [WatchSent] on a connection.
func SentOption() grpc.DialOption { return rpcclient.SentOption() }

// Stream multiplexes concurrent calls to one node over a single gRPC stream, the Exchange method.
// Calls that are made at the same time are batched into one message, but a call is never delayed to
// wait for others.
//
// The first call opens the stream, and the next call reopens it if it breaks. A Stream runs one
// sending and one receiving goroutine.
type Stream = rpcclient.Stream

// NewStream returns a Stream that uses conn. The Stream does not close conn.
func NewStream(conn grpc.ClientConnInterface) *Stream { return rpcclient.NewStream(conn) }

// ReconnectParams makes gRPC reconnect within a second, so that a restarted node is used promptly.
// By default, gRPC backs off for up to two minutes.
var ReconnectParams = rpcclient.ReconnectParams
