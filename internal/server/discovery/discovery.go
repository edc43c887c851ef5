// Package discovery implements the gRPC service sema.v1.Door, with which a node learns the identity of another node
// before it has joined the cluster, or after it may have been removed.
package discovery

import (
	"context"
	"errors"
	"net"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
)

// Introduction describes the node that requests an [Identity].
type Introduction struct {
	ID          string
	Incarnation [16]byte
	Member      string // its member name; empty if it is not a member yet
}

// Identity describes a node, and what that node has on record about the caller.
type Identity struct {
	ID          string
	Incarnation [16]byte // the ID of its disk
	ClusterID   [16]byte // zero if not yet known
	ClusterName string
	Founders    string   // the initial members, as ID=HOST:PORT,...
	Restored    string   // the backup that the cluster was restored from, if any
	Disks       string   // the initial members' incarnations, as ID=hexadecimal,...; empty during bootstrap
	Member      string   // its member name; empty until it participates
	Founded     bool     // it has participated in its cluster, and may have voted
	Known       [16]byte // the incarnation with which the caller bootstrapped the cluster; zero if unknown
	// IsMember is true if the caller is a member, according to the committed membership at log index
	// MembershipIndex.
	MembershipIndex uint64
	IsMember        bool
	LeaderRaftAddr  string // empty if no leader is known
	Level           int    // the highest feature level that it supports
	MemberRaftAddr  string // the caller's address in that membership
	// Process is random and changes at each start, so it distinguishes a node from a copy of its disk.
	Process [16]byte
	// Namespace is the namespace in which its cluster was bootstrapped, or is being bootstrapped. It can be empty.
	Namespace string
	// ClockTokens is true if it is configured for clock tokens, or its state has them.
	ClockTokens bool
	Protocol    wire.Protocol
}

// Identifier is a node that responds to discovery requests.
type Identifier interface {
	Identify(in Introduction) Identity
}

// maxIdentityBytes limits the size of a response. It leaves enough space for the list of initial
// members.
const maxIdentityBytes = 64 << 10

// Server serves an [Identifier] on the Raft port, to any peer that can reach the port.
type Server struct{ grpc *grpc.Server }

// NewServer returns a Server that is not serving yet.
func NewServer(node Identifier) *Server {
	s := &Server{grpc.NewServer(
		grpc.ForceServerCodecV2(wire.Codec),
		grpc.MaxRecvMsgSize(4<<10),
		grpc.MaxConcurrentStreams(16),
		grpc.ConnectionTimeout(3*time.Second),
		grpc.MaxHeaderListSize(4<<10),
		grpc.KeepaliveParams(keepalive.ServerParameters{
			MaxConnectionIdle:     10 * time.Second,
			MaxConnectionAge:      10 * time.Second,
			MaxConnectionAgeGrace: time.Second,
			Time:                  10 * time.Second,
			Timeout:               5 * time.Second,
		}),
	)}
	semav1.RegisterDoorServer(s.grpc, handler{node: node})
	return s
}

// Serve accepts connections on lis until Stop is called, and then closes lis. If Stop has already been called, it returns
// immediately.
func (s *Server) Serve(lis net.Listener) error {
	err := s.grpc.Serve(lis)
	if errors.Is(err, grpc.ErrServerStopped) {
		return nil
	}
	return err
}

// Stop closes all connections immediately and waits for the server to exit. It is idempotent.
func (s *Server) Stop() { s.grpc.Stop() }

type handler struct {
	semav1.UnimplementedDoorServer
	node Identifier
}

func (h handler) Identify(_ context.Context, m *semav1.IdentifyRequest) (*semav1.IdentifyResponse, error) {
	in := Introduction{ID: m.GetId(), Incarnation: idFromWire(m.GetIncarnation()), Member: m.GetMember()}
	if err := wire.ValidateNodeID(in.ID); err != nil {
		return nil, wire.ErrorToStatus(err)
	}
	i := h.node.Identify(in)
	resp := &semav1.IdentifyResponse{Id: i.ID, Incarnation: i.Incarnation[:], ClusterName: i.ClusterName,
		Founders: i.Founders, Restored: i.Restored, FounderDisks: i.Disks, Member: i.Member, Founded: i.Founded,
		Known: i.Known[:], MembershipIndex: i.MembershipIndex, IsMember: i.IsMember, LeaderRaftAddr: i.LeaderRaftAddr,
		Level: uint32(i.Level), MemberRaftAddr: i.MemberRaftAddr, Process: i.Process[:], Namespace: i.Namespace, ClockTokens: i.ClockTokens}
	resp.Protocol = uint32(i.Protocol)
	if i.ClusterID != [16]byte{} {
		resp.ClusterId = i.ClusterID[:]
	}
	return resp, nil
}

// idFromWire converts a 16-byte ID. It returns zero if b has any other length.
func idFromWire(b []byte) (i [16]byte) {
	if len(b) == len(i) {
		copy(i[:], b)
	}
	return i
}

// Fetch connects to the node at addr, requests its identity and closes the connection.
func Fetch(ctx context.Context, addr string, dial func(ctx context.Context, addr string) (net.Conn, error),
	in Introduction) (Identity, error) {
	conn, err := grpc.NewClient("passthrough:///"+addr,
		grpc.WithContextDialer(dial),
		wire.CodecOption(),
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxIdentityBytes)))
	if err != nil {
		return Identity{}, err
	}
	defer conn.Close()
	m, err := semav1.NewDoorClient(conn).Identify(ctx,
		&semav1.IdentifyRequest{Id: in.ID, Incarnation: in.Incarnation[:], Member: in.Member})
	if err != nil {
		return Identity{}, wire.ErrorFromStatus(err)
	}
	i := Identity{ID: m.GetId(), Incarnation: idFromWire(m.GetIncarnation()), ClusterID: idFromWire(m.GetClusterId()),
		ClusterName: m.GetClusterName(), Founders: m.GetFounders(), Restored: m.GetRestored(), Disks: m.GetFounderDisks(),
		Member: m.GetMember(), Founded: m.GetFounded(), Known: idFromWire(m.GetKnown()), MembershipIndex: m.GetMembershipIndex(),
		IsMember: m.GetIsMember(), LeaderRaftAddr: m.GetLeaderRaftAddr(), Level: int(m.GetLevel()),
		MemberRaftAddr: m.GetMemberRaftAddr(), Process: idFromWire(m.GetProcess()), Namespace: m.GetNamespace(),
		ClockTokens: m.GetClockTokens(), Protocol: wire.Protocol(m.GetProtocol())}
	if wire.ValidateNodeID(i.ID) != nil {
		return i, &sema.InvalidError{Field: "id", Value: i.ID[:min(len(i.ID), 64)], Limit: "a node ID"}
	}
	return i, nil
}
