package testcluster_test

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/testcluster"
)

type faultyTransport interface {
	raft.Transport
	raft.WithPreVote
}

// blockingTransport is a Raft transport into which a test can insert a request that blocks raft's main
// loop.
type blockingTransport struct {
	faultyTransport
	requests chan raft.RPC
	over     chan struct{}
}

func (w blockingTransport) Consumer() <-chan raft.RPC { return w.requests }

// forward delivers the other nodes' requests to raft.
func (w blockingTransport) forward() {
	for {
		select {
		case rpc := <-w.faultyTransport.Consumer():
			select {
			case w.requests <- rpc:
			case <-w.over:
				return
			}
		case <-w.over:
			return
		}
	}
}

// withBlockedMainLoop runs a test with a leader whose main loop is blocked indefinitely.
func withBlockedMainLoop(t *testing.T, test func(t *testing.T, c *testcluster.Cluster, leader *cluster.Node)) {
	t.Parallel()
	transports := map[string]blockingTransport{}
	opts := testcluster.Options{Tune: func(cfg *cluster.Config) {
		wrap := cfg.Host.WrapTransport
		cfg.Host.WrapTransport = func(inner raft.Transport) raft.Transport {
			w := blockingTransport{wrap(inner).(faultyTransport), make(chan raft.RPC), make(chan struct{})}
			transports[cfg.ID] = w
			go w.forward()
			return w
		}
	}}
	testcluster.Run(t, opts, func(t *testing.T, c *testcluster.Cluster) {
		leader := c.Leader()
		expectService(t, c.Client().Client)
		endless, end := io.Pipe()
		defer func() {
			end.Close()
			for _, w := range transports {
				close(w.over)
			}
		}()
		transports[leader.ID()].requests <- raft.RPC{Reader: endless, RespChan: make(chan raft.RPCResponse, 1),
			Command: &raft.InstallSnapshotRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}}}
		test(t, c, leader)
	})
}

// Such a leader still sends heartbeats, which prevent an election, so it must shut itself down.
func TestLeaderWithBlockedMainLoopShutsDown(t *testing.T) {
	testutil.Slow(t)
	withBlockedMainLoop(t, func(t *testing.T, c *testcluster.Cluster, leader *cluster.Node) {
		began := time.Now()
		<-leader.Done()
		if err := leader.Err(); err == nil || !strings.Contains(err.Error(), "raft's main loop is stuck") {
			t.Errorf("the node stopped with the error %v", err)
		}
		ctx, cancel := within(5 * time.Second)
		defer cancel()
		if _, err := c.Client().Acquire(ctx, "next", "owner", sema.MinTimeout); err != nil {
			t.Errorf("acquire after the leader stopped: %v", err)
		}
		if took := time.Since(began); took > 20*time.Second {
			t.Errorf("shutdown took %v", took)
		}
	})
}

func TestCloseReturnsWithBlockedMainLoop(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	withBlockedMainLoop(t, func(t *testing.T, c *testcluster.Cluster, leader *cluster.Node) {
		began := time.Now()
		if err := leader.Close(); err == nil || !strings.Contains(err.Error(), "cannot stop the node") {
			t.Errorf("the node stopped with the error %v", err)
		}
		if took := time.Since(began); took > 30*time.Second {
			t.Errorf("shutdown took %v", took)
		}
	})
}
