package cluster

import (
	"slices"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema/cluster/internal/consensus"
)

// membershipView reads Raft's membership from the perspective of this node.
type membershipView struct {
	raft       *consensus.Raft
	record     *bootstrapRecord
	advertised string   // this node's Raft address
	joinAddrs  []string // see [Node.joinAddrs]
}

// self returns this node's name in the membership.
func (v *membershipView) self() raft.ServerID { return v.record.serverID() }

// latest returns the membership that Raft uses, which may be uncommitted. The future is always
// complete and never has an error. The caller must not modify the result.
func (v *membershipView) latest() raft.Configuration {
	return v.raft.GetConfiguration().Configuration()
}

// others returns all members except this node.
func (v *membershipView) others() []raft.Server {
	return slices.DeleteFunc(slices.Clone(v.latest().Servers), func(s raft.Server) bool { return s.ID == v.self() })
}

// contactAddrs returns the Raft addresses of all members, followed by joinAddrs.
func (v *membershipView) contactAddrs() (addrs []string) {
	for _, s := range v.latest().Servers {
		addrs = append(addrs, string(s.Address))
	}
	return append(addrs, v.joinAddrs...)
}

// listedAddr returns this node's address in the membership, or "" if it is not listed.
func (v *membershipView) listedAddr() string {
	return consensus.AddressOf(v.latest().Servers, v.self())
}

// hasMoved reports whether this node's address differs from the one in the membership.
func (v *membershipView) hasMoved() bool {
	listed := v.listedAddr()
	return listed != "" && listed != v.advertised
}
