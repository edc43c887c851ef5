package cluster

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cluster/internal/datadir"
	"github.com/semanode/sema/cluster/internal/member"
	"github.com/semanode/sema/internal/failpoint"
	"github.com/semanode/sema/internal/network/raftport"
	"github.com/semanode/sema/transport"
	"github.com/semanode/sema/transport/semav1"
)

// How a node becomes, and stays, a member. Until it has entered, raft's streams do not
// pass its port, in either direction: so it neither votes nor acknowledges anything.
//
// A founding member enters when every other one has said, once, that it has not taken
// part in the cluster yet, or that it has and knows this very disk from then. Who says
// so has written down this node's incarnation before it takes part. A node that lost
// its disk has a new incarnation; if any node has ever taken a vote or an
// acknowledgement of the old disk, that node knows the old incarnation, and so the new
// disk never enters. The price: for the founding all members have to run.
//
// A node that joins enters when the leader has made it a member, by a name that
// contains its incarnation. See [Config.Join], and rejoin.go for nodes that may do either.

const (
	// How often a node asks again, at first and at most.
	firstAskPeriod = 50 * time.Millisecond
	askPeriod      = time.Second
	// An identity request needs a new connection, and so several round trips. Its timeout is the election timeout, which
	// is at least ten round trips, within these bounds.
	minIdentifyTimeout, maxIdentifyTimeout = time.Second, 3 * time.Second
)

// ErrRemoved is returned by [Node.Err] when the node stopped because it was removed from its
// cluster.
var ErrRemoved = fmt.Errorf("%w: this node was removed from the cluster; to rejoin, start it with an empty data directory and --join", sema.ErrMembership)

// ErrFoundedAgain is returned by [Node.Err] when the node stopped because it bootstrapped its own
// cluster while another cluster lists it as a member.
var ErrFoundedAgain = fmt.Errorf("%w: another cluster lists this node as a member, but this node bootstrapped its own single-node cluster. If its disk was lost, remove it from the other cluster (semanode remove), empty its data directory, and start it with --join and without --peers. Otherwise the other cluster is dialing the address of a former member: keep the data directory and give this node another address (--raft-addr)", sema.ErrMembership)

// claimedByOtherCluster is called when a node of another cluster has this one for a member. If this node is alone in
// its own cluster, that other one is probably where it belonged before it lost its disk. So it must not grant what is
// held there, and ends. But if its cluster was restored from a backup, it has taken the place of the other one on
// purpose. Then the caller is left over from that, and is turned away like any stranger.
func (n *Node) claimedByOtherCluster() {
	if n.founding.get().Restored != "" {
		n.claimedOnce.Do(func() {
			n.log.Warn("rejected a node of another cluster that lists this node as a member: if it is left over from before the restore, stop it and remove its data directory")
		})
		return
	}
	if _, members := n.members.get(); len(members) == 1 {
		n.fail(ErrFoundedAgain)
	}
}

// joinCluster lets the node take part in its cluster as soon as it may. Then it watches whether it still may, until ctx
// ends.
func (n *Node) joinCluster(ctx context.Context) {
	if !n.founding.get().IsMember() {
		attempt := n.foundCluster
		if n.founding.get().Joined {
			attempt = n.askToBeAdded
		}
		if !n.retry(ctx, attempt) {
			return
		}
	}
	n.mux.Admit(string(n.member()))
	n.watchMembership(ctx)
}

// retry calls attempt until it succeeds. It returns false if ctx ended, or the error is a [permanentError], which ends
// the node.
func (n *Node) retry(ctx context.Context, attempt func(context.Context) error) bool {
	period, said, at := firstAskPeriod, "", time.Time{}
	began, warned := time.Now(), false
	for {
		err := attempt(ctx)
		var fault *permanentError
		switch {
		case err == nil:
			return true
		case ctx.Err() != nil:
			return false
		case errors.As(err, &fault):
			n.fail(err)
			return false
		case period <= firstAskPeriod*4:
		case shortReason(err) != said && time.Since(at) > changeAfter, time.Since(at) > repeatAfter, !warned && time.Since(began) > changeAfter:
			said, at = shortReason(err), time.Now()
			level := hclog.Info // the others may just be starting
			if warned = time.Since(began) > changeAfter; warned {
				level = hclog.Warn
			}
			n.log.Log(level, "waiting to join the cluster", "because", said)
		}
		select {
		case <-ctx.Done():
			return false
		case <-time.After(period):
			period = min(2*period, askPeriod)
		}
	}
}

// repeatAfter is after how long the same reason is logged again.
const repeatAfter = time.Minute

// changeAfter is for how long a reason stands in the log before another one is logged.
const changeAfter = 5 * time.Second

// shortReason is the text of an error without what gRPC puts before it and what it says twice.
func shortReason(err error) string {
	text := err.Error()
	const frame, dialing = "rpc error: code = Unavailable desc = ", `connection error: desc = "transport: Error while dialing: `
	text = strings.ReplaceAll(text, frame, "")
	if before, rest, found := strings.Cut(text, dialing); found {
		if reason, after, ended := strings.Cut(rest, `"`); ended {
			return before + reason + after
		}
	}
	return text
}

// permanentError is an error that does not go away by itself.
type permanentError struct{ error }

func (f *permanentError) Unwrap() error { return f.error }

// member is this node's name in raft's configuration.
func (n *Node) member() raft.ServerID { return n.founding.get().ServerID() }

// introduction says who this node is to those whom it asks.
func (n *Node) introduction() transport.Introduction {
	r := n.founding.get()
	in := transport.Introduction{ID: r.NodeID, Incarnation: r.Incarnation}
	if r.IsMember() {
		in.Member = string(r.ServerID())
	}
	return in
}

// askIdentity requests the identity of the node at a Raft address. It sets its own timeout.
func (n *Node) askIdentity(ctx context.Context, addr string) (transport.Identity, error) {
	ctx, cancel := context.WithTimeout(ctx, min(max(n.cfg.ElectionTimeout, minIdentifyTimeout), maxIdentifyTimeout))
	defer cancel()
	i, err := transport.AskDoor(ctx, addr, func(ctx context.Context, addr string) (net.Conn, error) {
		return n.mux.Dial(ctx, raftport.GuestStream, addr, "")
	}, n.introduction())
	if err != nil {
		return i, fmt.Errorf("the node at %s is unreachable: %w", addr, err)
	}
	return i, nil
}

// Identify implements [transport.Door].
func (n *Node) Identify(in transport.Introduction) transport.Identity {
	r := n.founding.get()
	i := transport.Identity{ID: r.NodeID, Incarnation: r.Incarnation, ClusterName: r.ClusterName, Founders: r.Peers, Restored: r.Restored, Founded: r.IsMember(), Known: r.Incarnations()[in.ID]}
	i.ClusterID, _ = r.Cluster()
	i.Disks, i.Level = r.Founders, n.ownLevel()
	if r.IsMember() {
		i.Member = string(r.ServerID())
	}
	if leader := n.Leader(); leader.ID != "" {
		i.LeaderRaftAddr = leader.RaftAddr
	}
	index, members := n.members.get()
	i.MembershipIndex = index
	for _, s := range members {
		i.IsMember = i.IsMember || string(s.ID) == in.Member
	}
	return i
}

// foundCluster asks all other founding members whether this node may take part.
func (n *Node) foundCluster(ctx context.Context) error {
	r := n.founding.get()
	peers, err := member.ParsePeers(r.Peers)
	if err != nil {
		return err
	}
	founders := map[string]member.Incarnation{r.NodeID: r.Incarnation}
	if n.diskIsLost(ctx, r) {
		return &permanentError{errDiskLost}
	}
	disks := "" // the incarnations that a node knows which has founded the cluster already
	for _, p := range peers {
		if p.ID == r.NodeID {
			continue
		}
		i, err := n.askIdentity(ctx, p.Addr)
		switch {
		case failpoint.On(failpoint.LostVotes) && err != nil:
			continue
		case err != nil:
			return fmt.Errorf("%w; bootstrapping requires all initial members: start %s", err, r.Peers)
		case i.Founders != r.Peers || i.ClusterName != r.ClusterName || i.Restored != r.Restored:
			return fmt.Errorf("the node at %s belongs to another cluster: check --peers and --cluster-name on both", p.Addr)
		case i.ID != p.ID:
			return fmt.Errorf("the node at %s is %q, not %q: check --peers and --id on both", p.Addr, i.ID, p.ID)
		case i.Founded && i.Known != r.Incarnation && !failpoint.On(failpoint.LostVotes):
			return fmt.Errorf("node %s has already bootstrapped this cluster and recorded a different disk for node %s: if that disk is lost, remove the node (semanode remove %s) and start it with an empty data directory and --join",
				i.ID, r.NodeID, r.NodeID)
		}
		if disks != "" && i.Disks != "" && i.Disks != disks {
			return errors.New("two bootstrapped nodes recorded different disks for the initial members: empty the data directories of all nodes and start again")
		}
		disks = cmp.Or(disks, i.Disks)
		founders[p.ID] = i.Incarnation
	}
	r = r.WithIncarnations(founders)
	if failpoint.On(failpoint.LostVotes) {
		r.Founders = cmp.Or(disks, r.Founders)
	}
	if disks != "" && r.Founders != disks {
		return errors.New("a node lost its disk during bootstrap: empty the data directories of all nodes and start again")
	}
	return n.becomeMember(r)
}

// becomeMember writes down that this node is a member now, so that a power cut does not undo it.
func (n *Node) becomeMember(r datadir.Founding) error {
	r.Bootstrapped = true
	if err := n.writeFounding(r); err != nil {
		return &permanentError{fmt.Errorf("write bootstrap record: %w", err)}
	}
	n.setFounding(r)
	return nil
}

// admittedKey is stored beside the votes: if it is missing, so are the votes.
var admittedKey = []byte("SemaAdmitted")

// askToBeAdded asks the leader to make this node a member.
func (n *Node) askToBeAdded(ctx context.Context) error {
	r := n.founding.get()
	index, err := n.announce(ctx, n.joinAddrs(), false)
	waits := len(n.cfg.Peers) > 0 // until it may join, because nobody changes its settings for that
	if errors.Is(err, sema.ErrMembership) && !waits || errors.Is(err, sema.ErrInvalid) {
		return &permanentError{err}
	}
	if err != nil {
		return err
	}
	if err := n.store.SetUint64(admittedKey, index); err != nil {
		return &permanentError{fmt.Errorf("disk: %w", err)}
	}
	r.Admitted = index
	if err := n.becomeMember(r); err != nil {
		return err
	}
	n.log.Info("joined the cluster", "cluster", n.clusterID(), "as", r.ServerID(), "index", index)
	return nil
}

// announce tells the leader of this node and its address. Those at addrs know who leads. moves is true if the node is a
// member already.
func (n *Node) announce(ctx context.Context, addrs []string, moves bool) (index uint64, err error) {
	leader, err := n.findLeader(ctx, addrs)
	if err != nil {
		return 0, err
	}
	peer, err := n.peers.Client(leader)
	if err != nil {
		return 0, err
	}
	r := n.founding.get()
	req := &semav1.JoinRequest{Id: r.NodeID, RaftAddr: string(n.trans.LocalAddr()), Moves: moves, Level: uint32(n.ownLevel()), Access: n.ownAccess()}
	if r.Joined {
		req.Incarnation = r.Incarnation[:]
	}
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	resp, err := peer.Join(ctx, req)
	return resp.GetIndex(), transport.ErrorFromStatus(err)
}

// findLeader returns the raft address of the leader. It asks those at addrs, one after the other.
func (n *Node) findLeader(ctx context.Context, addrs []string) (string, error) {
	var faults []error
	for _, addr := range addrs {
		i, err := n.askIdentity(ctx, addr)
		switch {
		case err != nil:
			faults = append(faults, err)
		case hex.EncodeToString(i.ClusterID[:]) != n.clusterID():
			faults = append(faults, fmt.Errorf("the node at %s belongs to another cluster", addr))
		case i.LeaderRaftAddr == "":
			faults = append(faults, fmt.Errorf("the node at %s has no leader", addr))
		default:
			return i.LeaderRaftAddr, nil
		}
	}
	if len(faults) == 0 {
		return "", errors.New("cannot find the leader: no address of another node is known")
	}
	return "", errors.Join(faults...)
}

// findCluster finds out which cluster a new node is to join, and claims its disk for that.
func (n *Node) findCluster(ctx context.Context, r datadir.Founding) (datadir.Founding, error) {
	n.founding.set(r)
	ask := func(ctx context.Context) error {
		var faults []error
		for _, addr := range n.joinAddrs() {
			i, err := n.askIdentity(ctx, addr)
			if err == nil {
				r, err = foundingOf(r, i, addr)
			}
			if err == nil {
				return nil
			}
			faults = append(faults, err)
		}
		return errors.Join(faults...)
	}
	if !n.retry(ctx, ask) {
		return r, context.Cause(ctx)
	}
	return r, n.claim(r)
}

// foundingOf is the founding record of a node that joins the cluster of the node at addr.
func foundingOf(r datadir.Founding, i transport.Identity, addr string) (datadir.Founding, error) {
	if !i.Founded || i.ClusterID == [16]byte{} {
		return r, fmt.Errorf("the node at %s is not a member of a cluster yet", addr)
	}
	if r.ClusterName != "" && r.ClusterName != i.ClusterName {
		return r, fmt.Errorf("the node at %s belongs to the cluster named %q, not %q", addr, i.ClusterName, r.ClusterName)
	}
	if r.Peers != "" && r.Peers != i.Founders {
		return r, fmt.Errorf("the node at %s belongs to a cluster with the initial members %s, not %s: check --peers", addr, i.Founders, r.Peers)
	}
	joined := r
	joined.ClusterName, joined.Peers, joined.Restored, joined.Founders = i.ClusterName, i.Founders, i.Restored, i.Disks
	joined = joined.WithClusterID()
	if err := joined.Check(); err != nil {
		return r, fmt.Errorf("invalid response from the node at %s: %w", addr, err)
	}
	if id, _ := joined.Cluster(); id != i.ClusterID {
		return r, fmt.Errorf("invalid response from the node at %s: cluster ID mismatch", addr)
	}
	return joined, nil
}
