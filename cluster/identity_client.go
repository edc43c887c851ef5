package cluster

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/semanode/sema/cluster/internal/datadir"
	"github.com/semanode/sema/cluster/internal/member"
	"github.com/semanode/sema/internal/server/discovery"
	"github.com/semanode/sema/internal/server/raftport"
)

// An identity request needs a new connection, and so several round trips. Its timeout is the election timeout, which
// is at least ten round trips, within these bounds.
const minIdentifyTimeout, maxIdentifyTimeout = time.Second, 3 * time.Second

// identityClient requests the identities of other nodes through discovery. It works before Raft has started.
type identityClient struct {
	mux             *raftport.Mux
	record          *bootstrapRecord
	namespace       string
	electionTimeout time.Duration
	log             hclog.Logger
}

// introduction identifies this node in identity requests.
func (c *identityClient) introduction() discovery.Introduction {
	r := c.record.get()
	in := discovery.Introduction{ID: r.NodeID, Incarnation: r.Incarnation}
	if r.IsMember() {
		in.Member = string(r.ServerID())
	}
	return in
}

// fetch requests the identity of the node at a Raft address, and rejects a node of another namespace. It sets
// its own timeout.
func (c *identityClient) fetch(ctx context.Context, addr string) (discovery.Identity, error) {
	ctx, cancel := context.WithTimeout(ctx, min(max(c.electionTimeout, minIdentifyTimeout), maxIdentifyTimeout))
	defer cancel()
	i, err := discovery.Fetch(ctx, addr, func(ctx context.Context, addr string) (net.Conn, error) {
		return c.mux.Dial(ctx, raftport.GuestStream, addr, "")
	}, c.introduction())
	if err != nil {
		return i, fmt.Errorf("the node at %s is unreachable: %w", addr, err)
	}
	return i, c.checkNamespace(i, addr)
}

// checkNamespace returns an error if the node at addr belongs to a cluster in another namespace.
func (c *identityClient) checkNamespace(i discovery.Identity, addr string) error {
	if datadir.NamespacesConflict(i.Namespace, c.namespace) {
		return fmt.Errorf("the node at %s belongs to a cluster in the namespace %q, not %q: "+
			"check that address, and --namespace (Config.Namespace) on both", addr, i.Namespace, c.namespace)
	}
	return nil
}

// verify returns an error unless i describes a process with the member's disk. That process may still be
// bootstrapping or joining.
func (c *identityClient) verify(s raft.Server, i discovery.Identity) error {
	id := member.NodeID(s.ID)
	otherCluster := i.ClusterID != [16]byte{} && hex.EncodeToString(i.ClusterID[:]) != c.record.clusterID()
	switch {
	case otherCluster:
		return errors.New("its address now belongs to a node of another cluster")
	case i.ID != id:
		return fmt.Errorf("its address now belongs to node %s", i.ID)
	case i.Member != string(s.ID) && !c.isDiskOf(s.ID, i.Incarnation):
		return errors.New("the node at its address has another disk")
	}
	return nil
}

// isDiskOf reports whether the member with the given name bootstrapped or joined the cluster with this disk.
func (c *identityClient) isDiskOf(name raft.ServerID, disk member.Incarnation) bool {
	if initial, ok := c.record.get().Incarnations()[string(name)]; ok {
		return disk == initial
	}
	return disk.ServerID(member.NodeID(name)) == name
}

// isReachable reports whether a member responds at its address, with the disk that its name refers to.
func (c *identityClient) isReachable(ctx context.Context, s raft.Server) bool {
	i, err := c.fetch(ctx, string(s.Address))
	return err == nil && i.Member != "" && c.verify(s, i) == nil
}

// A survey holds the identities of the nodes of this cluster that responded, by Raft address.
type survey map[string]discovery.Identity

// survey queries the addresses concurrently.
func (c *identityClient) survey(ctx context.Context, addrs ...string) survey {
	found := survey{}
	var mu sync.Mutex // guards found
	var wg sync.WaitGroup
	for _, addr := range slices.Compact(slices.Sorted(slices.Values(addrs))) {
		wg.Go(func() {
			if i, err := c.fetch(ctx, addr); err != nil {
				c.log.Debug("failed to identify a node", "error", err)
			} else if hex.EncodeToString(i.ClusterID[:]) == c.record.clusterID() {
				mu.Lock()
				defer mu.Unlock()
				found[addr] = i
			}
		})
	}
	wg.Wait()
	return found
}

// findLeader returns the leader's Raft address. It queries addrs in order.
func (c *identityClient) findLeader(ctx context.Context, addrs []string) (string, error) {
	var errs []error
	for _, addr := range addrs {
		i, err := c.fetch(ctx, addr)
		switch {
		case err != nil:
			errs = append(errs, err)
		case hex.EncodeToString(i.ClusterID[:]) != c.record.clusterID():
			errs = append(errs, fmt.Errorf("the node at %s belongs to another cluster", addr))
		case !i.Protocol.Supported():
			errs = append(errs, tooOldError(i, addr))
		case i.LeaderRaftAddr == "":
			errs = append(errs, fmt.Errorf("the node at %s has no leader", addr))
		default:
			return i.LeaderRaftAddr, nil
		}
	}
	if len(errs) == 0 {
		return "", errors.New("cannot find the leader: no address of another node is known")
	}
	return "", errors.Join(errs...)
}
