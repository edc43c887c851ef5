package raftport

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/semanode/sema/internal/lib/network/connlimit"
)

// A connection between nodes starts with a TLS handshake, if TLS is enabled. The dialing node then
// sends a hello: "SEMA", the version, the stream kind, the cluster ID, and the length-prefixed name of
// the member that it wants to reach (see [Mux.Admit]). The name is empty if any node will do. The
// accepting node responds with a one-byte code, and the stream starts.
const (
	magic        = "SEMA"
	helloVersion = 2
	helloSize    = len(magic) + 2 + 16 + 1 // without the member's name
	maxMember    = 128                     // bytes
)

const (
	handshakeTimeout = 3 * time.Second // includes the TLS handshake
	maxGuests        = 64              // concurrent discovery connections; each makes one request
	// maxHandshakes allows for evicted connections whose goroutines have not exited yet.
	maxHandshakes = 2 * connlimit.MaxPending
)

// Response codes for a hello. They are part of the wire protocol: append only.
const (
	codeOK           = 1
	codeOtherCluster = 2
	codeOtherVersion = 3
	codeUnknownKind  = 4
	codeOtherNode    = 5
	codeNoMember     = 6
	codeSpeakTLS     = 7
	codeStarting     = 8
)

var (
	// ErrOtherNode rejects a stream that names another member than the node that accepted the connection.
	ErrOtherNode = errors.New("the address now belongs to another node")
	// ErrStarting rejects a stream to a member that has restarted and does not participate yet.
	ErrStarting = errors.New("the node is starting")
)

var codeErrors = map[byte]error{
	codeOtherCluster: errors.New("the peer belongs to another cluster: check --peers and --cluster-name on both (Config.Peers, Config.ClusterName)"),
	codeOtherVersion: errors.New("the nodes use different versions of the peer protocol"),
	codeUnknownKind:  errors.New("unsupported stream type"),
	codeOtherNode:    ErrOtherNode,
	codeNoMember:     errors.New("the node is not a member of the cluster yet, or was removed"),
	codeStarting:     ErrStarting,
	codeSpeakTLS:     errors.New("only one of the two nodes uses TLS: give both --peer-tls-ca and a node certificate (Config.PeerTLS)"),
}

var errNotANode = errors.New("the peer is not a Sema node")

func encodeHello(kind StreamKind, cluster [16]byte, member string) ([]byte, error) {
	if len(member) > maxMember {
		return nil, fmt.Errorf("member name %q is too long", member)
	}
	b := append([]byte(magic), helloVersion, byte(kind))
	b = append(append(b, cluster[:]...), byte(len(member)))
	return append(b, member...), nil
}

// clientHandshake performs the dialing side of the handshake.
func (m *Mux) clientHandshake(ctx context.Context, raw *muxConn, hello []byte) (net.Conn, error) {
	deadline := time.Now().Add(handshakeTimeout)
	if d, ok := ctx.Deadline(); ok && d.Before(deadline) {
		deadline = d
	}
	if err := raw.SetDeadline(deadline); err != nil {
		return nil, err
	}
	conn, unlimit, err := m.tlsHandshake(raw, tls.Client)
	switch {
	case errors.Is(err, io.EOF):
		return nil, errors.New("the peer closed the connection during the TLS handshake: check that it uses TLS")
	case err != nil:
		return nil, fmt.Errorf("TLS handshake: %w", err)
	}
	if _, err := conn.Write(hello); err != nil {
		return nil, err
	}
	var code [1]byte
	if _, err := io.ReadFull(conn, code[:]); err != nil { // with TLS 1.3, a rejected certificate surfaces here
		return nil, fmt.Errorf("no response to the peer handshake: %w", err)
	}
	if rejection := codeErrors[code[0]]; rejection != nil {
		return nil, fmt.Errorf("peer handshake rejected: %w", rejection)
	} else if code[0] != codeOK {
		return nil, fmt.Errorf("peer handshake rejected with code %d", code[0])
	}
	unlimit()
	return conn, raw.SetDeadline(time.Time{})
}

// serverHandshake performs the accepting side of the handshake, and returns the requested stream kind.
func (m *Mux) serverHandshake(raw *muxConn) (net.Conn, StreamKind, error) {
	if err := raw.SetDeadline(time.Now().Add(handshakeTimeout)); err != nil {
		return nil, 0, err
	}
	conn, unlimit, err := m.tlsHandshake(raw, tls.Server)
	if plain, ok := errors.AsType[tls.RecordHeaderError](err); ok {
		if string(plain.RecordHeader[:len(magic)]) != magic {
			return nil, 0, errors.New("the peer does not use TLS")
		}
		_, _ = raw.Write([]byte{codeSpeakTLS}) // so that the other node logs the reason too
		return nil, 0, codeErrors[codeSpeakTLS]
	}
	if err != nil {
		return nil, 0, fmt.Errorf("TLS handshake: %w", err)
	}
	kind, err := m.serveHello(conn)
	if err != nil {
		return nil, 0, err
	}
	unlimit()
	return conn, kind, raw.SetDeadline(time.Time{})
}

// serveHello reads a hello and responds to it. It does not respond to data that is not a hello.
func (m *Mux) serveHello(conn io.ReadWriter) (StreamKind, error) {
	var hello [helloSize]byte
	if _, err := io.ReadFull(conn, hello[:]); err != nil {
		return 0, fmt.Errorf("read peer handshake: %w", err)
	}
	if string(hello[:len(magic)]) != magic {
		if hello[0] == 0x16 && hello[1] == 3 && m.cfg.TLS == nil { // the first bytes of a TLS handshake
			return 0, codeErrors[codeSpeakTLS]
		}
		return 0, errNotANode
	}
	rest := hello[len(magic):]
	var name [maxMember]byte
	n := 0
	if rest[0] == helloVersion { // other versions may use the last byte differently
		if n = int(rest[len(rest)-1]); n > maxMember {
			return 0, errNotANode
		}
		if _, err := io.ReadFull(conn, name[:n]); err != nil {
			return 0, fmt.Errorf("read peer handshake: %w", err)
		}
	}
	kind := StreamKind(rest[1])
	code := m.checkHello(rest[0], kind, [16]byte(rest[2:]), name[:n])
	_, err := conn.Write([]byte{code})
	if rejection := codeErrors[code]; rejection != nil {
		return 0, rejection
	}
	return kind, err
}

func (m *Mux) checkHello(version byte, kind StreamKind, cluster [16]byte, member []byte) (code byte) {
	ours, self := m.self()
	notMember := byte(codeNoMember)
	if m.cfg.Returning {
		notMember = codeStarting
	}
	needsMember := kind == RaftStream || len(member) > 0
	switch {
	case version != helloVersion:
		return codeOtherVersion
	case m.streams[kind] == nil:
		return codeUnknownKind
	case kind == GuestStream:
		return codeOK
	case ours == [16]byte{}: // this node does not know its cluster yet
		if kind == RaftStream && m.cfg.Dialed != nil {
			m.cfg.Dialed(string(member))
		}
		return notMember
	case cluster != ours:
		if kind == RaftStream && len(member) > 0 && string(member) == self && m.cfg.Claimed != nil {
			m.cfg.Claimed()
		}
		return codeOtherCluster
	case needsMember && self == "":
		return notMember
	case len(member) > 0 && string(member) != self:
		return codeOtherNode
	}
	return codeOK
}
