package rpcclient

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/metadata"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/failpoint"
	"github.com/semanode/sema/internal/rpcclient/nodeconn"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/transport/semav1"
)

// Conn is a gRPC connection to a node. Its calls fail instead of hanging when the node stops responding.
type Conn struct{ *nodeconn.Conn }

// NewConn prepares a connection, as [grpc.NewClient] does.
func NewConn(target string, creds credentials.TransportCredentials, options ...grpc.DialOption) (*Conn, error) {
	conn, err := nodeconn.New(target, creds, nil, options...)
	if err != nil {
		return nil, err
	}
	return &Conn{conn}, nil
}

// Peers maintains one gRPC connection to the Raft port of each other node, and connects on first
// use. It is safe for concurrent use.
type Peers struct {
	dial nodeconn.Dialer

	mu      sync.Mutex
	conns   map[string]*Conn              // by Raft address; bounded by the membership
	dialers map[string]*nodeconn.Redialer // one for each of conns
	streams map[string]*Stream            // for the connections that have forwarded calls
	closed  bool
}

// NewPeers returns a Peers that connects with dial.
func NewPeers(dial func(ctx context.Context, addr string) (net.Conn, error)) *Peers {
	return &Peers{
		dial:    nodeconn.Timed(dial),
		conns:   map[string]*Conn{},
		dialers: map[string]*nodeconn.Redialer{},
		streams: map[string]*Stream{},
	}
}

// Client returns a client for the node at the given Raft address. It does not wait for a
// connection.
func (p *Peers) Client(addr string) (semav1.SemaClient, error) {
	conn, err := PeerConn(p, addr)
	if err != nil {
		return nil, err
	}
	return semav1.NewSemaClient(conn), nil
}

// Backup is like Client, for the Backup service.
func (p *Peers) Backup(addr string) (semav1.BackupClient, error) {
	conn, err := PeerConn(p, addr)
	if err != nil {
		return nil, err
	}
	return semav1.NewBackupClient(conn), nil
}

// Force is like Client, for the Force service.
func (p *Peers) Force(addr string) (semav1.ForceClient, error) {
	conn, err := PeerConn(p, addr)
	if err != nil {
		return nil, err
	}
	return semav1.NewForceClient(conn), nil
}

// Exchange returns the stream on which the node with the ID by forwards calls to the leader. The
// stream marks them as forwarded, so that two nodes that each take the other for the leader do not
// forward them forever. If there is no connection yet, Exchange waits for it for at most
// [MaxLeaderWait].
func Exchange(ctx context.Context, p *Peers, leader sema.Leader, by string) (*Stream, error) {
	addr := leader.RaftAddr
	conn, err := PeerConn(p, addr)
	if err == nil {
		err = nodeconn.Connect(ctx, conn.Conn, MaxLeaderWait(ctx))
	}
	if err != nil {
		return nil, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil, sema.ErrClosed
	}
	s := p.streams[addr]
	if s == nil {
		ctx := metadata.AppendToOutgoingContext(context.Background(), wire.ForwardedKey, by)
		s = newStream(MarkForwarded(ctx), conn)
		p.streams[addr] = s
	}
	return s, nil
}

// PeerConn returns the connection to the node at the given Raft address. It is not a method, because the methods of
// Peers are public API.
func PeerConn(p *Peers, addr string) (*Conn, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil, sema.ErrClosed
	}
	if conn := p.conns[addr]; conn != nil {
		return conn, nil
	}
	dialer := nodeconn.NewRedialer(p.dial)
	conn, err := nodeconn.New("passthrough:///"+addr, insecure.NewCredentials(), maxConnectWait,
		grpc.WithContextDialer(dialer.Dial),
		grpc.WithConnectParams(ReconnectParams),
		// Otherwise gRPC would keep dialing a removed node for half an hour.
		grpc.WithIdleTimeout(peerIdleTimeout),
		// Detect a vanished node within 15 s even if no call is pending.
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: 5 * time.Second}),
		grpc.WithStaticStreamWindowSize(1<<20),
		grpc.WithStaticConnWindowSize(1<<20),
		SentOption())
	if err != nil {
		return nil, err
	}
	p.conns[addr] = &Conn{conn}
	p.dialers[addr] = dialer
	return p.conns[addr], nil
}

// maxConnectWait returns how long a forwarded call may wait for a connection to the leader. It waits as
// long as it would for an election, because no other node can serve the call until Doubt is called.
func maxConnectWait(ctx context.Context) time.Duration {
	if ctx.Value(forwardedKey{}) != nil {
		return MaxLeaderWait(ctx)
	}
	return 0
}

// Doubt signals that the node at the given Raft address is no longer the leader and may be down.
// See [Conn.Doubt].
func (p *Peers) Doubt(addr string) { p.with(addr, (*Conn).Doubt) }

// HangUp signals that the node at the given Raft address is down. See [Conn.HangUp].
func (p *Peers) HangUp(addr string) { p.with(addr, (*Conn).HangUp) }

// Reconnect signals that the node at the given Raft address is up, for example because it was just
// elected. If earlier attempts to connect to it failed or are still pending, a new one starts now.
func (p *Peers) Reconnect(addr string) {
	p.mu.Lock()
	conn := p.conns[addr]
	dialer := p.dialers[addr]
	p.mu.Unlock()
	if conn != nil {
		dialer.Restart()
		nodeconn.Reconnect(conn.Conn)
	}
}

// AwaitRecovery waits until the node at the given Raft address is connected or ctx is done, but only
// if the last attempt to connect failed. Without it, a call fails with the error of that attempt,
// even if the node has come back since.
func (p *Peers) AwaitRecovery(ctx context.Context, addr string) {
	p.with(addr, func(conn *Conn) {
		if nodeconn.Failing(conn.Conn) && !failpoint.On(failpoint.KeepBackoff) {
			nodeconn.AwaitReady(ctx, conn.Conn)
		}
	})
}

// AwaitReady waits until the node at the given Raft address is connected. It returns false if ctx is
// done or p is closed first.
func AwaitReady(ctx context.Context, p *Peers, addr string) bool {
	conn, err := PeerConn(p, addr)
	return err == nil && nodeconn.AwaitReady(ctx, conn.Conn)
}

func (p *Peers) with(addr string, do func(*Conn)) {
	p.mu.Lock()
	conn := p.conns[addr]
	p.mu.Unlock()
	if conn != nil {
		do(conn)
	}
}

// Close closes all connections. It is idempotent.
func (p *Peers) Close() error {
	p.mu.Lock()
	conns := p.conns
	streams := p.streams
	p.conns = nil
	p.streams = nil
	p.closed = true
	p.mu.Unlock()
	var errs []error
	for _, conn := range conns {
		errs = append(errs, conn.Close())
	}
	for _, s := range streams {
		s.Close()
	}
	return errors.Join(errs...)
}

// peerIdleTimeout is how long a connection to another node stays open, or keeps being retried, without
// calls. Followers call the leader more often than that.
const peerIdleTimeout = 10 * time.Second

// ReconnectParams makes gRPC reconnect within a second, so that a restarted node is used promptly.
// By default, gRPC backs off for up to two minutes.
var ReconnectParams = grpc.ConnectParams{
	Backoff:           backoff.Config{BaseDelay: 50 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: time.Second},
	MinConnectTimeout: 2 * time.Second,
}

// leaderWait is how long a call may wait for a leader. It allows for several elections.
const leaderWait = 3 * time.Second

// MaxLeaderWait returns how long a call may wait for a leader. It reserves a quarter of the call's time
// for the "no leader" response. If the caller timed out first, it would not learn that the call had no
// effect.
func MaxLeaderWait(ctx context.Context) time.Duration {
	deadline, ok := ctx.Deadline()
	if !ok {
		return leaderWait
	}
	return min(leaderWait, time.Until(deadline)*3/4)
}

type forwardedKey struct{}

// MarkForwarded returns a context for calls that are forwarded to the leader. See maxConnectWait.
func MarkForwarded(ctx context.Context) context.Context {
	return context.WithValue(ctx, forwardedKey{}, true)
}
