package caller

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/client/retry"
	"github.com/semanode/sema/internal/client/rpcclient/nodeconn"
	"github.com/semanode/sema/internal/core/apierror"
	"github.com/semanode/sema/internal/wire"
)

// extraSharingTime is how long new tries share a connection from [nodes.extraConnection].
const extraSharingTime = retry.MinTryTimeout / 2

// errTryLeftOpen is recorded for a try that has timed out but may still succeed.
var errTryLeftOpen = status.Error(codes.DeadlineExceeded, "timed out waiting for a response")

// A hedgedTry is one try of [Caller.hedge]. The fields after due are its result.
type hedgedTry struct {
	node   *node
	due    time.Time
	leader string
	sent   bool
	err    error
}

// hedge sends a renewal until a try gets a final response. It cannot distinguish a slow node from a failed one, so it
// leaves each try open when it moves on to the next node. Repeating a renewal is harmless.
//
// prepare returns the next try, and the time after which another must follow. It returns nil if nothing is left to
// renew. Tries run concurrently, and have all ended when hedge returns.
func (c *Caller) hedge(ctx context.Context, method string, prepare func() (rpcFunc, time.Duration)) (err error) {
	ctx, span := c.startSpan(ctx, method)
	if span != nil {
		defer func() { wire.EndCall(span, err) }()
	}
	var running sync.WaitGroup
	defer running.Wait()
	ctx, finish := context.WithCancel(ctx)
	defer finish()
	t := c.newRetryState(renewCall)
	c.first.expect()
	results := make(chan *hedgedTry)
	open := map[*node]int{} // the number of open tries at each node that was tried
	var latest *hedgedTry   // nil once it has failed
	waitedInVain := false   // a try that was left open has ended without a response
	for next := time.Now(); ; {
		select {
		case try := <-results:
			if try.err == nil {
				c.first.settle()
				t.avoidRejecting(try.node)
				c.nodes.succeeded(try.node, try.leader)
				c.nodes.stopRedialing()
				return nil
			}
			open[try.node]--
			leftOpen := try != latest
			if !leftOpen {
				latest = nil
			}
			t.tried = slices.DeleteFunc(t.tried, func(n *node) bool { return n == try.node })
			c.nodes.markHealthy(try.node) // the result replaces the suspicion
			again, err := t.handleFailure(ctx, try.node, try.err, try.sent)
			if leftOpen && t.unresponsive(try.node) {
				waitedInVain = true
			}
			awaitsOpenTry := anyOpen(open) && !waitedInVain
			if err == nil && !awaitsOpenTry {
				err = t.finalRejection()
			}
			if err != nil {
				return err
			}
			if !again {
				next = time.Now().Add(min(time.Until(next), t.backoff.Next()))
				t.hops = 0
				continue
			}
		case <-time.After(time.Until(next)):
		case <-c.life.Done():
		case <-ctx.Done():
		}
		if latest != nil && ctx.Err() == nil && time.Now().Before(latest.due) { // an earlier try has failed
			t.tried = append(t.tried, latest.node)
			t.maybeApplied = true
		} else if latest != nil {
			_, _ = t.handleFailure(ctx, latest.node, errTryLeftOpen, true) // a timeout is never final
		}
		if ctx.Err() != nil {
			return t.finalError(apierror.FromContext(ctx))
		}
		rpc, switchTime := prepare()
		if rpc == nil {
			return nil
		}
		n, conn, newRound, err := c.nodes.pickForRenewal(t.tried, open)
		if err != nil {
			return t.finalError(err)
		}
		open[n]++
		if newRound {
			t.tried = nil
		}
		try := &hedgedTry{node: n, due: time.Now().Add(switchTime)}
		latest = try
		next = try.due
		running.Go(func() {
			defer conn.renewals.Done()
			limited, cancel := context.WithTimeout(nodeconn.KeepOpen(ctx), retry.OpenTryTime)
			defer cancel()
			try.leader, try.sent, try.err = c.callUnlimited(limited, conn, renewCall, rpc)
			c.nodes.setRejected(conn, rejectsCaller(try.err))
			select {
			case results <- try:
			case <-ctx.Done():
			}
		})
	}
}

func anyOpen(open map[*node]int) bool {
	for _, tries := range open {
		if tries > 0 {
			return true
		}
	}
	return false
}

// pickForRenewal is like pick for a renewal that has the given numbers of open tries. The try must use the connection of
// conn, which stays open until it calls conn.renewals.Done.
func (ns *nodes) pickForRenewal(tried []*node, open map[*node]int) (n, conn *node, newRound bool, err error) {
	if n, newRound, err = ns.pick(tried); err != nil {
		return nil, nil, false, err
	}
	ns.mu.Lock()
	defer ns.mu.Unlock()
	for _, other := range slices.Concat(ns.endpoints, ns.hinted) {
		if len(open) == 0 && !n.established() && other.established() && !other.check.paused() {
			n = other // if all nodes are slow, a suspected one responds a handshake sooner
		}
	}
	if ns.closed {
		return nil, nil, false, sema.ErrClosed
	}
	mayHang := open[n] > 0 || cmp.Or(n.substitute, n).down() // in the second case it may be waiting for gRPC's backoff
	switch {
	case ns.local:
		conn = n
	case mayHang:
		conn, err = ns.extraConnection(n)
	default:
		conn, err = ns.connectionOrSubstitute(n, &n.renewalRedials)
	}
	if err != nil {
		return nil, nil, false, err
	}
	conn.renewals.Add(1)
	return n, conn, newRound, nil
}

// extraConnection returns a new connection to n, which is closed when its renewals have ended. Renewals that start at
// about the same time share it, so that many locks cannot cause many handshakes. ns.mu must be held.
func (ns *nodes) extraConnection(n *node) (_ *node, err error) {
	if n.extra == nil {
		if n.extra, err = ns.newNode(n.endpoint, n.resolved); err != nil {
			return nil, err
		}
		ns.closing.Go(func() {
			time.Sleep(extraSharingTime)
			ns.mu.Lock()
			defer ns.mu.Unlock()
			ns.closeLater(n.extra)
			n.extra = nil
		})
	}
	return n.extra, nil
}
