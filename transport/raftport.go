package transport

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"

	"github.com/hashicorp/go-hclog"

	"github.com/semanode/sema/internal/identity"
	"github.com/semanode/sema/internal/network/raftport"
)

// NodeName is the DNS name that every node certificate must have among its subject alternative
// names. Nodes verify it instead of a host name, so that their addresses can change.
const NodeName = identity.NodeName

// CheckNode returns an error if cert is not a valid node certificate. It does not verify the
// issuer.
func CheckNode(cert *x509.Certificate) error { return identity.CheckNode(cert) }

// CheckNodeTLS returns an error if nodes cannot connect to each other with this configuration.
func CheckNodeTLS(c *tls.Config) error { return raftport.CheckNodeTLS(c) }

// Mux multiplexes Raft and gRPC on a node's Raft port.
//
// Deprecated: Package cluster creates its own.
type Mux struct{ mux *raftport.Mux }

// MuxConfig configures [NewMux].
//
// Deprecated: See [Mux].
type MuxConfig struct {
	Listener  net.Listener       // the Mux takes ownership of it
	TLS       func() *tls.Config // nil disables TLS between nodes
	Dial      func(ctx context.Context, addr string) (net.Conn, error)
	Logger    hclog.Logger
	Returning bool
	Claimed   func()
}

// StreamKind identifies the purpose of a [Mux] connection.
//
// Deprecated: See [Mux].
type StreamKind byte

// The kinds of streams.
//
// Deprecated: see [Mux].
const (
	RaftStream  = StreamKind(raftport.RaftStream)
	GRPCStream  = StreamKind(raftport.GRPCStream)
	GuestStream = StreamKind(raftport.GuestStream)
)

// NewMux returns a [Mux] that accepts connections.
//
// Deprecated: see [Mux].
func NewMux(cfg MuxConfig) *Mux {
	return &Mux{raftport.NewMux(raftport.MuxConfig{
		Listener: cfg.Listener, TLS: cfg.TLS, Dial: cfg.Dial, Logger: cfg.Logger, Returning: cfg.Returning, Claimed: cfg.Claimed,
	})}
}

// Found sets the ID of the node's cluster.
func (m *Mux) Found(cluster [16]byte) { m.mux.Found(cluster) }

// Admit sets the node's member name.
func (m *Mux) Admit(member string) { m.mux.Admit(member) }

// Dial connects to another node.
func (m *Mux) Dial(ctx context.Context, kind StreamKind, addr, member string) (net.Conn, error) {
	return m.mux.Dial(ctx, raftport.StreamKind(kind), addr, member)
}

// Listener returns the listener for one kind of stream.
func (m *Mux) Listener(kind StreamKind) net.Listener {
	return m.mux.Listener(raftport.StreamKind(kind))
}

// Addr returns the address of the port.
func (m *Mux) Addr() net.Addr { return m.mux.Addr() }

// Close closes the port and all connections, and waits for its goroutines to exit.
func (m *Mux) Close() error { return m.mux.Close() }
