package testcluster

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/testkit/memnet"
)

// withRefusingSuccessor runs a test in which one follower acknowledges entries on an open connection, but refuses the
// new connection that a request to take over needs. The test gets the leader and the other follower.
func withRefusingSuccessor(t *testing.T, test func(t *testing.T, c *Cluster, leader *cluster.Node, other string)) {
	t.Helper()
	type pool interface{ CloseStreams() }
	var pools sync.Map // by node ID
	opts := Options{ElectionTimeout: 5 * time.Second, Tune: func(cfg *cluster.Config) {
		id := cfg.ID
		cfg.Host.WrapTransport = func(inner raft.Transport) raft.Transport {
			pools.Store(id, inner)
			return inner
		}
	}}
	Run(t, opts, func(t *testing.T, c *Cluster) {
		leader := c.Leader()
		c.Eventually("every node has joined the cluster", c.checkBootstrapped)
		time.Sleep(opts.ElectionTimeout) // for the pipelines to open
		followers := c.others(leader.ID())
		toFirst := func(from, to string) bool { return from == leader.ID() && to == followers[0] }
		defer c.net.Impose(&memnet.Rule{Refuse: true, Match: toFirst})()
		idle, _ := pools.Load(leader.ID())
		idle.(pool).CloseStreams()
		time.Sleep(100 * time.Millisecond) // a heartbeat in flight returns its connection to the pool
		idle.(pool).CloseStreams()
		test(t, c, leader, followers[1])
	})
}

func TestTransferFallsBackToASlowerSuccessor(t *testing.T) {
	withRefusingSuccessor(t, func(t *testing.T, c *Cluster, leader *cluster.Node, other string) {
		defer c.net.Impose(&memnet.Rule{Delay: 100 * time.Millisecond, Match: involving(other)})()
		got, err := leader.Backend().TransferLeadership(t.Context(), "")
		if got != other {
			t.Errorf("TransferLeadership returned %q, %v; want %s", got, err, other)
		}
	})
}

func TestLeaderServesWhileATransferWaitsForASilentSuccessor(t *testing.T) {
	withRefusingSuccessor(t, func(t *testing.T, c *Cluster, leader *cluster.Node, other string) {
		c.Isolate(other)
		cl := c.ClientOf(leader.ID())
		result := make(chan error, 1)
		go func() {
			_, err := leader.Backend().TransferLeadership(t.Context(), "")
			result <- err
		}()
		for len(result) == 0 {
			began := time.Now()
			_, err := cl.Get(t.Context(), "unused")
			if !errors.Is(err, sema.ErrNotFound) {
				t.Errorf("Get returned %v, want ErrNotFound", err)
			}
			if took := time.Since(began); took > 500*time.Millisecond {
				t.Errorf("a call took %v during the transfer, want at most 500ms", took)
			}
			time.Sleep(50 * time.Millisecond)
		}
		if err := <-result; !errors.Is(err, sema.ErrMembership) {
			t.Errorf("TransferLeadership returned %v, want ErrMembership", err)
		}
	})
}

// The deadline passes while the request to take over is in flight. An entry for the next successor would make this one
// lose its election.
func TestCanceledTransferDoesNotFallBack(t *testing.T) {
	Run(t, Options{}, func(t *testing.T, c *Cluster) {
		leader := c.Leader()
		c.Eventually("every node has joined the cluster", c.checkBootstrapped)
		time.Sleep(5 * time.Second) // for the pipelines to open
		defer c.net.Impose(&memnet.Rule{Delay: 20 * time.Millisecond, Match: func(string, string) bool { return true }})()
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		if _, err := leader.Backend().TransferLeadership(ctx, ""); err == nil {
			t.Fatal("the transfer completed before its deadline")
		}
		time.Sleep(5 * time.Second)
		if c.Leader() == leader {
			t.Error("the successor lost its election")
		}
	})
}
