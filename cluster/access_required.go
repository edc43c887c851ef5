package cluster

import (
	"context"
	"fmt"

	"github.com/semanode/sema/cluster/internal/consensus"
	"github.com/semanode/sema/cluster/internal/member"
	"github.com/semanode/sema/internal/lib/wakeup"
)

// A node that restarts without its access file would give every client full access, for example after its config
// file was replaced. So a node records that it has an access file, and then refuses to serve clients without one.
// That does not hinder a rollout, whose remaining nodes have never had a file.

// accessRequiredKey is stored with the votes, where earlier releases ignore it.
var accessRequiredKey = []byte("SemaAccessRequired")

// The values of accessRequiredKey.
const (
	accessOptional uint64 = iota // the node never had an access file, or the last one had "required: false"
	// accessRequiredUnlessInsecure lets an operator end access control by adding Config.Insecure, as the Helm chart
	// does when TLS is turned off.
	accessRequiredUnlessInsecure
	accessRequired // the node had Config.Insecure already, so the setting does not show that the change is deliberate
)

// checkAccessRequired returns an error if the node has lost its access file. If the node has one, it records that.
func (n *Node) checkAccessRequired() error {
	if n.access != nil {
		return n.recordAccessRequired()
	}
	stored, err := n.storedAccessRequired()
	if err != nil {
		return err
	}
	endedOnPurpose := stored == accessRequiredUnlessInsecure && n.cfg.Insecure
	switch {
	case stored == accessOptional, n.cfg.GRPCAddr == "":
		return nil
	case endedOnPurpose:
		n.log.Warn("access control has ended, because this node now has --insecure (Config.Insecure) and no access file")
		return n.store.SetUint64(accessRequiredKey, accessOptional)
	}
	return member.Invalid("access-file", "", accessFileFlag+", because this node had one, and its clients would now have full access; "+
		`to end access control, first run the node with the file, after adding "required: false" to it`)
}

func (n *Node) storedAccessRequired() (uint64, error) {
	stored, err := n.store.GetUint64(accessRequiredKey)
	if err != nil && err.Error() != consensus.KeyNotFound {
		return 0, fmt.Errorf("cannot read whether this node needs an access file: %w", err)
	}
	return stored, nil
}

// recordAccessRequired stores whether the current access file is required.
func (n *Node) recordAccessRequired() error {
	value := accessRequiredUnlessInsecure
	switch {
	case !n.access.Policy().Required():
		value = accessOptional
	case n.cfg.Insecure:
		value = accessRequired
	}
	if stored, err := n.storedAccessRequired(); err == nil && stored == value {
		return nil
	}
	return n.store.SetUint64(accessRequiredKey, value)
}

// watchAccessRequired repeats recordAccessRequired after each reload, until ctx is done.
func (n *Node) watchAccessRequired(ctx context.Context) {
	changed := make(chan struct{}, 1)
	remove := n.access.OnChange(func() { wakeup.Signal(changed) })
	defer remove()
	for n.recordAccessRequired() == nil { // a failed write stops the node
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}
