package wire

import (
	"errors"
	"strconv"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/wire/semav1"
)

// JoinRequest adds a node to the cluster, or updates a member's address.
type JoinRequest struct {
	ID string
	// Incarnation identifies the node's disk. It prevents a node that has lost its disk, and therefore
	// its record of votes, from voting as its former self. It is zero for an initial member, whose
	// incarnation the cluster already has.
	Incarnation [16]byte
	RaftAddr    string // host:port for other nodes
	Level       int    // the highest feature level that the node supports; see package fsm
	Moves       bool   // only update a member's RaftAddr; fails with [sema.ErrNotFound] for a non-member
	Access      string // as in [sema.NodeStatus]; if empty, it is not compared with the other nodes
	Protocol    Protocol
}

// JoinToWire encodes a request.
func JoinToWire(r JoinRequest) *semav1.JoinRequest {
	return &semav1.JoinRequest{Id: r.ID, Incarnation: r.Incarnation[:], RaftAddr: r.RaftAddr, Level: uint32(r.Level),
		Moves: r.Moves, Access: r.Access, Protocol: uint32(r.Protocol)}
}

// JoinFromWire decodes a request. It does not validate the result.
func JoinFromWire(m *semav1.JoinRequest) (JoinRequest, error) {
	r := JoinRequest{ID: m.GetId(), RaftAddr: m.GetRaftAddr(), Moves: m.GetMoves(), Level: int(m.GetLevel()),
		Access: m.GetAccess(), Protocol: Protocol(m.GetProtocol())}
	if n := len(m.GetIncarnation()); n != 0 && n != len(r.Incarnation) {
		return r, &sema.InvalidError{Field: "incarnation", Value: strconv.Itoa(n) + " bytes", Limit: "0 or 16 bytes"}
	}
	copy(r.Incarnation[:], m.GetIncarnation())
	return r, nil
}

// Validate checks the request and returns all errors, joined.
func (r JoinRequest) Validate() error {
	var addr error
	if !ValidAddr(r.RaftAddr) || len(r.RaftAddr) > 300 {
		addr = &sema.InvalidError{Field: "raft-addr", Value: r.RaftAddr[:min(len(r.RaftAddr), 300)], Limit: "HOST:PORT"}
	}
	return errors.Join(ValidateNodeID(r.ID), addr)
}

// RemoveRequest removes a member.
type RemoveRequest struct {
	ID string
	// Member, if not empty, is the node's expected member name. If the node has rejoined with a new
	// disk, and so has a different name, the request fails with [sema.ErrNotFound].
	Member string
	Force  bool // remove it even if the reachable nodes that remain are not a majority
	// Audited is true if the node that the client called writes the audit log entry, because that node
	// has the client's identity.
	Audited bool
}

// Validate checks the request and returns all errors, joined.
func (r RemoveRequest) Validate() error {
	var member error
	if len(r.Member) > maxMemberBytes {
		member = &sema.InvalidError{Field: "member", Value: r.Member[:maxMemberBytes], Limit: "a member name of at most 128 bytes"}
	}
	return errors.Join(ValidateNodeID(r.ID), member)
}

// maxMemberBytes is enough for a node ID and its incarnation.
const maxMemberBytes = 128

// ValidateNodeID checks the length of a node ID.
func ValidateNodeID(id string) error {
	if len(id) < 1 || len(id) > 64 {
		return &sema.InvalidError{Field: "id", Value: id[:min(len(id), 64)], Limit: "a node ID of 1 to 64 bytes"}
	}
	return nil
}
