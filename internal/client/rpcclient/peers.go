package rpcclient

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/client/rpcclient/nodeconn"
	"github.com/semanode/sema/internal/lib/failpoint"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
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

// A Peer is the node that a connection is meant for. An address alone does not identify it, because nodes can take
// over each other's addresses.
type Peer struct {
	Addr   string // its Raft address
	Member string // its name in the Raft configuration, or "" for any node at Addr
}

// A PeerDialer connects to a peer. It must fail if another node responds at the peer's address.
type PeerDialer func(ctx context.Context, to Peer) (net.Conn, error)

// Peers maintains one gRPC connection to the Raft port of each other node, and connects on first
// use. A connection is never shared between two members, even if they have the same address. Peers is safe for
// concurrent use.
//
// Its methods are public API and take only an address. Nodes use this package's functions, which take a [Peer].
type Peers struct {
	dial       PeerDialer
	leaderName func(nodeID string) string

	mu     sync.Mutex
	conns  map[Peer]*peerConn // bounded by Prune
	closed bool
}

// peerConn is the pooled connection to one peer.
type peerConn struct {
	conn   *Conn
	dialer *nodeconn.Redialer
	stream *Stream // nil until a call is forwarded; guarded by Peers.mu
}

// close may only be called once c has left the pool.
func (c *peerConn) close() error {
	err := c.conn.Close()
	if c.stream != nil {
		c.stream.Close()
	}
	return err
}

// NewPeers returns a Peers that connects with dial, and accepts any node that responds at an address.
func NewPeers(dial func(ctx context.Context, addr string) (net.Conn, error)) *Peers {
	dialAddr := func(ctx context.Context, to Peer) (net.Conn, error) { return dial(ctx, to.Addr) }
	return NewMemberPeers(dialAddr, func(string) string { return "" })
}

// NewMemberPeers returns a Peers that connects with dial. leaderName returns the member name of a leader.
func NewMemberPeers(dial PeerDialer, leaderName func(nodeID string) string) *Peers {
	return &Peers{dial: dial, leaderName: leaderName, conns: map[Peer]*peerConn{}}
}

// LeaderPeer returns the peer to which calls for the leader are forwarded.
func LeaderPeer(p *Peers, leader sema.Leader) Peer {
	return Peer{Addr: leader.RaftAddr, Member: p.leaderName(leader.ID)}
}

// Client returns a client for the node at the given Raft address. It does not wait for a
// connection.
func (p *Peers) Client(addr string) (semav1.SemaClient, error) {
	conn, err := PeerConn(p, Peer{Addr: addr})
	if err != nil {
		return nil, err
	}
	return semav1.NewSemaClient(conn), nil
}

// Backup is like Client, for the Backup service.
func (p *Peers) Backup(addr string) (semav1.BackupClient, error) {
	conn, err := PeerConn(p, Peer{Addr: addr})
	if err != nil {
		return nil, err
	}
	return semav1.NewBackupClient(conn), nil
}

// Force is like Client, for the Force service.
func (p *Peers) Force(addr string) (semav1.ForceClient, error) {
	conn, err := PeerConn(p, Peer{Addr: addr})
	if err != nil {
		return nil, err
	}
	return semav1.NewForceClient(conn), nil
}

// Exchange returns the stream on which the node with the ID by forwards calls to the leader. The
// stream marks them as forwarded, so that two nodes that each take the other for the leader do not
// forward them forever. If there is no connection yet, Exchange waits for it for at most
// [MaxLeaderWait].
func Exchange(ctx context.Context, p *Peers, leader Peer, by string) (*Stream, error) {
	c, err := p.get(leader)
	if err == nil {
		err = nodeconn.Connect(ctx, c.conn.Conn, MaxLeaderWait(ctx))
	}
	if err != nil {
		return nil, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil, sema.ErrClosed
	}
	if p.conns[leader] != c {
		return nil, errPruned
	}
	if c.stream == nil {
		ctx := metadata.AppendToOutgoingContext(context.Background(), wire.ForwardedKey, by)
		c.stream = newStream(MarkForwarded(ctx), c.conn)
	}
	return c.stream, nil
}

var errPruned = status.Error(codes.Unavailable, "the member has moved or was removed")

// PeerConn returns the connection to a peer. It does not wait until the connection is established.
func PeerConn(p *Peers, to Peer) (*Conn, error) {
	c, err := p.get(to)
	if err != nil {
		return nil, err
	}
	return c.conn, nil
}

// get returns the pooled connection to a peer, and creates it on first use.
func (p *Peers) get(to Peer) (*peerConn, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil, sema.ErrClosed
	}
	if c := p.conns[to]; c != nil {
		return c, nil
	}
	dial := func(ctx context.Context, _ string) (net.Conn, error) { return p.dial(ctx, to) }
	dialer := nodeconn.NewRedialer(nodeconn.Timed(dial))
	conn, err := nodeconn.New("passthrough:///"+to.Addr, insecure.NewCredentials(), maxConnectWait,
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
	c := &peerConn{conn: &Conn{conn}, dialer: dialer}
	p.conns[to] = c
	return c, nil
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
func (p *Peers) Doubt(addr string) {
	for _, c := range p.at(addr) {
		c.conn.Doubt()
	}
}

// HangUp signals that the node at the given Raft address is down. See [Conn.HangUp].
func (p *Peers) HangUp(addr string) {
	for _, c := range p.at(addr) {
		c.conn.HangUp()
	}
}

// Reconnect signals that the node at the given Raft address is up, for example because it was just
// elected. If earlier attempts to connect to it failed or are still pending, a new one starts now.
func (p *Peers) Reconnect(addr string) {
	for _, c := range p.at(addr) {
		c.dialer.Restart()
		nodeconn.Reconnect(c.conn.Conn)
	}
}

// at returns the connections to an address. There are several only while one member replaces another.
func (p *Peers) at(addr string) (conns []*peerConn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for peer, c := range p.conns {
		if peer.Addr == addr {
			conns = append(conns, c)
		}
	}
	return conns
}

// AwaitRecovery waits until the node at the given Raft address is connected or ctx is done, but only
// if the last attempt to connect failed. Without it, a call fails with the error of that attempt,
// even if the node has come back since.
func (p *Peers) AwaitRecovery(ctx context.Context, addr string) {
	for _, c := range p.at(addr) {
		AwaitRecovery(ctx, c.conn)
	}
}

// AwaitRecovery is like [Peers.AwaitRecovery], for one connection.
func AwaitRecovery(ctx context.Context, conn *Conn) {
	if nodeconn.Failing(conn.Conn) && !failpoint.On(failpoint.KeepBackoff) {
		nodeconn.AwaitReady(ctx, conn.Conn)
	}
}

// AwaitReady waits until a peer is connected. It returns false if ctx is done or the connection is closed first.
func AwaitReady(ctx context.Context, p *Peers, to Peer) bool {
	conn, err := PeerConn(p, to)
	return err == nil && nodeconn.AwaitReady(ctx, conn.Conn)
}

// Prune closes the connections to all peers except those in keep. Their pending calls fail.
func Prune(p *Peers, keep []Peer) error {
	var removed []*peerConn
	p.mu.Lock()
	for peer, c := range p.conns {
		if !slices.Contains(keep, peer) {
			delete(p.conns, peer)
			removed = append(removed, c)
		}
	}
	p.mu.Unlock()
	var errs []error
	for _, c := range removed {
		errs = append(errs, c.close())
	}
	return errors.Join(errs...)
}

// Close closes all connections. It is idempotent.
func (p *Peers) Close() error {
	p.mu.Lock()
	p.closed = true
	p.mu.Unlock()
	return Prune(p, nil)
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
