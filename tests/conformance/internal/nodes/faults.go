//go:build linux

package nodes

import (
	"context"
	"fmt"
	"net/http"

	"github.com/semanode/sema/internal/testkit/proxy"
	"github.com/semanode/sema/tests/conformance/internal/poll"
)

// Kill, Pause, CutOff and Fill apply to the target, last until the cluster is closed, and return once their effect is
// observable.

// Kill kills the target with SIGKILL.
func (c *Cluster) Kill(context.Context) error {
	c.Target().process.Kill()
	c.Target().Proxy.Close() // refuse connections, as the node's own port does
	c.Target().raftProxy.Close()
	return nil
}

// Pause stops the target with SIGSTOP. Its connections stay open.
func (c *Cluster) Pause(ctx context.Context) error { return c.Target().process.Pause(ctx) }

// CutOff partitions the target from its peers. Clients can still reach it.
func (c *Cluster) CutOff(ctx context.Context) error {
	target := c.Target()
	c.Separate(target)
	return target.AwaitNoLeader(ctx)
}

// AwaitNoLeader waits until the node reports that it can reach no leader.
func (n *Node) AwaitNoLeader(ctx context.Context) error {
	return poll.Until(ctx, func(ctx context.Context) error {
		status, err := n.Status(ctx)
		if err == nil && status.Leader != "" {
			return fmt.Errorf("%s is cut off but still reports %s as the leader", n.ID, status.Leader)
		}
		return err
	})
}

// BlockForwarding stalls the connections that the target opens to its peers. Those that the leader opens to it still
// work, so a follower receives heartbeats but cannot forward. It returns the fault at each peer.
func (c *Cluster) BlockForwarding() (injections []*proxy.Injection) {
	fault := proxy.Fault{Requests: proxy.Stall, Responses: proxy.Stall, Conn: c.Target().process.Dialed}
	for _, peer := range c.nodes[1:] {
		in := peer.raftProxy.Inject(fault)
		in.Disconnect() // the leader notices at once, which leaves a waiter the least time to move
		injections = append(injections, in)
	}
	return injections
}

// Restart shuts the node down gracefully and starts it again. It does not wait until the node is ready.
func (n *Node) Restart(ctx context.Context) error {
	if err := n.process.Terminate(ctx); err != nil {
		return fmt.Errorf("stop %s: %w", n.ID, err)
	}
	return n.run()
}

// The following faults apply to any node, and return a function that ends them. On one node, they must not overlap.

// Crash kills the node with SIGKILL. Until the restart, its proxies close each new connection at once.
func (n *Node) Crash() (restart func() error) {
	n.process.Kill()
	return n.run
}

// Freeze stops the node with SIGSTOP.
func (n *Node) Freeze(ctx context.Context) (resume func() error, err error) {
	return n.process.Resume, n.process.Pause(ctx)
}

// Separate partitions a node from its peers.
func (c *Cluster) Separate(target *Node) (heal func()) {
	var injections []*proxy.Injection
	for _, n := range c.nodes {
		fault := proxy.Fault{Requests: proxy.Stall, Responses: proxy.Stall}
		if n != target {
			fault.Conn = target.process.Dialed
		}
		in := n.raftProxy.Inject(fault)
		in.Disconnect() // the leader notices at once, which leaves a waiter the least time to move
		injections = append(injections, in)
	}
	return func() {
		for _, in := range injections {
			in.Heal()
		}
	}
}

const (
	fillName = "filler"
	// overfill is how many waiters Fill adds beyond the limit. A node admits retries up to a higher limit than new
	// requests, so it stays full even while the client under test has no request pending.
	overfill   = 8
	maxFillers = 4000
)

// Fill adds waiters to the target until it has no memory for more.
func (c *Cluster) Fill(ctx context.Context) error {
	target := c.Target()
	if _, err := target.Acquire(ctx, fillName, "filler"); err != nil {
		return err
	}
	status, err := target.Status(ctx)
	for added := 0; err == nil && status.Waiting < status.WaitingLimit+overfill; {
		if added >= maxFillers {
			return fmt.Errorf("%s is not full after %d waiters", target.ID, added)
		}
		for range overfill {
			added++
			request := fields{
				"name": fillName, "wait": "1h",
				"client": fmt.Sprint("filler-", added), "attempt": "1", "lowestOpen": 1, "retry": true,
			}
			c.fillers.Go(func() { _ = target.call(ctx, "acquire", request, nil) })
		}
		err = poll.Until(ctx, func(ctx context.Context) (err error) {
			if status, err = target.Status(ctx); err == nil && status.Waiting < added {
				return fmt.Errorf("%d of %d waiters have reached %s", status.Waiting, added, target.ID)
			}
			return err
		})
	}
	if err != nil {
		return err
	}
	err = target.call(ctx, "acquire", fields{"name": fillName, "wait": "1s"}, nil)
	if statusCode(err) != http.StatusTooManyRequests {
		return fmt.Errorf("%s is full but did not reject a new waiter: %v", target.ID, err)
	}
	return nil
}
