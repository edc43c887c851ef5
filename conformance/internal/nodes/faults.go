//go:build linux

package nodes

import (
	"context"
	"fmt"
	"net/http"

	"github.com/semanode/sema/conformance/internal/poll"
	"github.com/semanode/sema/internal/network/proxy"
)

// Each fault applies to the target, lasts until the cluster is closed, and returns once its effect is observable.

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
	for _, n := range c.nodes {
		fault := proxy.Fault{Requests: proxy.Stall, Responses: proxy.Stall}
		if n != target {
			fault.Conn = target.process.Dialed
		}
		n.raftProxy.Inject(fault)
		n.raftProxy.Disconnect() // the leader notices at once, which leaves a waiter the least time to move
	}
	return poll.Until(ctx, func(ctx context.Context) error {
		status, err := target.Status(ctx)
		if err == nil && status.Leader != "" {
			return fmt.Errorf("%s is cut off but still reports %s as the leader", target.ID, status.Leader)
		}
		return err
	})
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
