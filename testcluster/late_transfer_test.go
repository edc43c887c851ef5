package testcluster

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/testutil"
)

// A divertingTransport copies a leader's entries to one node, because Raft does not always send a node its own removal. It
// can also deliver them to that node alone, and send that node a request to take over.
type divertingTransport struct {
	fullTransport
	diverts   atomic.Bool
	pipelines bool // allows pipelines, whose entries are not copied

	mu     sync.Mutex
	nodeID string
	target raft.Server    // the node with nodeID
	header raft.RPCHeader // of the leader's requests
}

func (t *divertingTransport) AppendEntriesPipeline(id raft.ServerID, addr raft.ServerAddress) (raft.AppendPipeline, error) {
	if t.pipelines {
		return t.fullTransport.AppendEntriesPipeline(id, addr)
	}
	return nil, raft.ErrPipelineReplicationNotSupported
}

func (t *divertingTransport) AppendEntries(id raft.ServerID, addr raft.ServerAddress, args *raft.AppendEntriesRequest,
	resp *raft.AppendEntriesResponse) error {
	t.mu.Lock()
	if t.nodeID != "" && strings.HasPrefix(string(id), t.nodeID) {
		t.target = raft.Server{ID: id, Address: addr}
		t.header = args.RPCHeader
	}
	target := t.target
	t.mu.Unlock()
	if target.ID == "" || len(args.Entries) == 0 || id == target.ID {
		return t.fullTransport.AppendEntries(id, addr, args, resp)
	}
	err := t.fullTransport.AppendEntries(target.ID, target.Address, args, new(raft.AppendEntriesResponse))
	if t.diverts.Load() {
		return errors.Join(errors.New("the entries were diverted"), err)
	}
	return t.fullTransport.AppendEntries(id, addr, args, resp) // awaitLogs reports a copy that has failed
}

func (t *divertingTransport) choose(nodeID string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.nodeID = nodeID
}

func (t *divertingTransport) requestTakeover() error {
	t.mu.Lock()
	target := t.target
	req := &raft.TimeoutNowRequest{RPCHeader: t.header}
	t.mu.Unlock()
	return t.TimeoutNow(target.ID, target.Address, req, new(raft.TimeoutNowResponse))
}

// A request to take over starts an election without a pre-vote, which overrides a live leader. The network can delay it
// until its target has been removed.
func TestRemovedNodeDoesNotLeadAfterALateTransfer(t *testing.T) {
	for _, c := range []struct {
		name             string
		committed, ahead bool // whether the removal is committed, and whether the node's log is ahead of the followers'
	}{
		{name: "equal log", committed: true},
		{name: "ahead after the removal", committed: true, ahead: true},
		{name: "ahead by the removal", ahead: true},
	} {
		t.Run(c.name, func(t *testing.T) { testLateTransfer(t, c.committed, c.ahead) })
	}
}

func testLateTransfer(t *testing.T, committed, ahead bool) {
	const electionTimeout = 5 * time.Second
	var transports sync.Map // by node ID
	opts := Options{Nodes: 5, ElectionTimeout: electionTimeout, Tune: func(cfg *cluster.Config) {
		id := cfg.ID
		cfg.Host.WrapTransport = func(inner raft.Transport) raft.Transport {
			diverting := &divertingTransport{fullTransport: inner.(fullTransport)}
			transports.Store(id, diverting)
			return diverting
		}
	}}
	Run(t, opts, func(t *testing.T, c *Cluster) {
		leader := c.Leader()
		c.Eventually("every node has joined the cluster", c.checkBootstrapped)
		followers := c.others(leader.ID())
		removed := c.machine(followers[0])
		stored, _ := transports.Load(leader.ID())
		trans := stored.(*divertingTransport)
		trans.choose(removed.id)
		time.Sleep(electionTimeout) // for a heartbeat, which has the node's Raft ID

		ctx, cancel := context.WithCancel(t.Context())
		var calls sync.WaitGroup
		defer calls.Wait()
		defer cancel()
		operator := c.ClientOf(leader.ID())
		if committed {
			testutil.Must(t, operator.RemoveNode(ctx, removed.id, false))
		} else {
			trans.diverts.Store(true)
			calls.Go(func() { _ = operator.RemoveNode(ctx, removed.id, false) })
		}
		if committed && ahead {
			awaitLogs(c, removed, followers[1:], 0)
			trans.diverts.Store(true)
			calls.Go(func() { _, _ = operator.Acquire(ctx, "a", "test", time.Hour) })
		}
		if ahead {
			awaitLogs(c, removed, followers[1:], 1)
		} else {
			awaitLogs(c, removed, followers[1:], 0)
		}

		testutil.Must(t, trans.requestTakeover())
		time.Sleep(electionTimeout / 10)
		for _, id := range followers[1:] {
			got := c.Node(id).Leader().ID
			if got != leader.ID() {
				t.Errorf("%s follows %q, want %s", id, got, leader.ID())
			}
		}
	})
}

// awaitLogs waits until the log of m is longer by lead entries than that of each of the other nodes.
func awaitLogs(c *Cluster, m *machine, others []string, lead uint64) {
	c.tb.Helper()
	var err error
	for range 1000 {
		err = nil
		for _, id := range others {
			own := lastStoredIndex(c.tb, m)
			other := lastStoredIndex(c.tb, c.machine(id))
			if own != other+lead {
				err = fmt.Errorf("the log of %s ends at %d, and that of %s at %d", m.id, own, id, other)
			}
		}
		if err == nil {
			return
		}
		time.Sleep(time.Millisecond) // often, because a removed node soon exits
	}
	c.tb.Fatal(err)
}
