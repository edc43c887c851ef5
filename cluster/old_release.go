package cluster

import (
	"fmt"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema/internal/server/discovery"
	"github.com/semanode/sema/internal/wire"
)

// A node works only with nodes of the previous release or a later one. A starting node therefore exits if it finds a member
// with an unsupported protocol, and a leader neither adds nor moves such a node.
//
// A node exits only before it admits Raft traffic, so the previous binary can still open its data. A running node never
// exits, because one old binary that is started by mistake could otherwise stop the cluster.

// tooOldError returns the error that stops a starting node if the node at addr has an unsupported protocol.
func tooOldError(i discovery.Identity, addr string) error {
	return &permanentError{fmt.Errorf("node %s at %s runs a release that is too old to work with this one: %s",
		i.ID, addr, wire.UpgradePaths)}
}

// stopIfMemberIsTooOld stops this node if a member among nodes runs a release that is too old, and reports whether it did.
func (n *Node) stopIfMemberIsTooOld(nodes survey) bool {
	members := n.membership.latest().Servers
	for addr, i := range nodes {
		isMember := slices.ContainsFunc(members, func(s raft.Server) bool { return string(s.ID) == i.Member })
		if isMember && !i.Protocol.Supported() {
			n.fail(tooOldError(i, addr))
			return true
		}
	}
	return false
}
