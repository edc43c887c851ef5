package transport

import (
	"context"
	"net"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/semanode/sema/internal/rpcclient"
)

// Conn is a gRPC connection to a node, with the methods of [grpc.ClientConn]. Its calls fail instead of hanging when
// the node stops responding. It adds these methods:
//
//   - Ready() bool: reports whether a call can be sent at once
//   - Silent() bool: reports whether the node has failed a health check and nothing has arrived since
//   - ConnectSoon(): reconnects without the usual backoff; rate-limited, so it can be called for every request
//   - Doubt(): signals that the node may be down. Calls that wait for a connection fail, and a silent node is
//     probed sooner.
//   - HangUp(): signals that the node is down, and ends the calls in progress
type Conn = rpcclient.Conn

// NewConn prepares a connection, as [grpc.NewClient] does.
func NewConn(target string, creds credentials.TransportCredentials, options ...grpc.DialOption) (*Conn, error) {
	return rpcclient.NewConn(target, creds, options...)
}

// Peers maintains one gRPC connection to the Raft port of each other node, and connects on first use. It is safe
// for concurrent use. In its methods, addr is a node's Raft address:
//
//   - Client(addr), Backup(addr), Force(addr): return a semav1 client for the service and an error, without waiting
//     for a connection
//   - Reconnect(addr): signals that the node is up, and restarts a failed or pending attempt to connect
//   - AwaitRecovery(ctx, addr): if the last attempt to connect failed, waits for a connection or until ctx is done
//   - Doubt(addr), HangUp(addr): see [Conn]
//   - Close() error: closes all connections; idempotent
type Peers = rpcclient.Peers

// NewPeers returns a Peers that connects with dial.
func NewPeers(dial func(ctx context.Context, addr string) (net.Conn, error)) *Peers {
	return rpcclient.NewPeers(dial)
}

// Sent records whether a call has left this process; its method Maybe reports whether the request may have reached
// the peer. A failed call that never left had no effect; otherwise its outcome is unknown. gRPC codes do not make
// this distinction: UNAVAILABLE can mean that the connection was refused, or that it broke after the request was
// sent.
type Sent = rpcclient.Sent

// WatchSent returns a context for one call, and a Sent that tracks that call. The connection must
// have been created with [SentOption].
func WatchSent(ctx context.Context) (context.Context, *Sent) { return rpcclient.WatchSent(ctx) }

// SentOption returns the dial option that enables [WatchSent] on a connection.
func SentOption() grpc.DialOption { return rpcclient.SentOption() }

// Stream multiplexes concurrent calls to one node over a single gRPC stream, the Exchange method. Calls that are
// made at the same time are batched into one message, but a call is never delayed to wait for others. The first
// call opens the stream, and the next call reopens it if it breaks.
//
//	Do(ctx context.Context, c *Call, within time.Duration, onPosition func(sema.Place)) (sent bool)
//	DoUntil(ctx context.Context, c *Call, deadline time.Time, onPosition func(sema.Place)) (sent bool)
//	Close()
//
// Do makes a call and stores the response in c, where c.Err is a gRPC status. If sent is false, the call never left
// this process and had no effect. If within is not zero, it limits the time until the response. For a Wait, Do
// calls onPosition as a [Backend] does. DoUntil takes a deadline instead of a duration. Close cancels pending calls
// and waits for the Stream's goroutines to exit. It is idempotent.
type Stream = rpcclient.Stream

// NewStream returns a Stream that uses conn. The Stream does not close conn.
func NewStream(conn grpc.ClientConnInterface) *Stream { return rpcclient.NewStream(conn) }

// ReconnectParams makes gRPC reconnect within a second, so that a restarted node is used promptly.
// By default, gRPC backs off for up to two minutes.
var ReconnectParams = rpcclient.ReconnectParams
