package caller

import (
	"context"
	"time"

	"google.golang.org/grpc/connectivity"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/semanode/sema/internal/client/retry"
	"github.com/semanode/sema/internal/client/rpcclient/nodeconn"
)

// If a connection goes silent, a new one may work: the network may have lost the old one, or a load balancer may select
// a better node. But the node may only be busy, and then the old connection responds long before a new one is ready. A
// client that has no better node therefore races the two, and closes the loser.

// dialSpare starts that race if the endpoint n is silent. ns.mu must be held.
func (ns *nodes) dialSpare(n *node) {
	if n.spare == nil && n.silent() && n.established() {
		n.spare, _ = ns.newEndpoint(n.endpoint, n.resolved) // the address was accepted before
		if spare := n.spare; spare != nil {
			ns.closing.Go(func() { spare.probeSpare(ns.mayBeBalancer(spare)) })
		}
	}
	if n.spare != nil {
		n.spare.conn.ConnectSoon()
	}
}

// probeSpare probes the spare connection n until it responds or is closed. A handshake is no sign of life, because an HTTP
// proxy completes it at once, however slow the nodes are. One probe is not enough, because it may go to a frozen node.
func (n *node) probeSpare(mayBeBalancer bool) {
	health := healthv1.NewHealthClient(n.conn.ClientConn)
	var timeout time.Duration
	for n.awaitEstablished(mayBeBalancer) {
		timeout = min(max(2*timeout, nodeconn.ProbeTimeout(n.conn.Conn)), retry.MaxResponseTime)
		ctx, cancel := context.WithTimeout(context.Background(), timeout)
		_, err := health.Check(ctx, &healthv1.HealthCheckRequest{})
		if !isUnreachable(err) {
			n.responded.Store(true)
			cancel()
			return
		}
		n.conn.WaitForStateChange(ctx, connectivity.Ready) // paces the probes that a proxy rejects at once
		cancel()
	}
}

// awaitEstablished waits until the spare n has a connection. It returns false once n is closed.
//
// A load balancer that terminates TLS completes that handshake even for a frozen node, which defeats
// [nodeconn.RedialIfSilent]. The same growing timeout therefore applies here, until HTTP/2 is established.
func (n *node) awaitEstablished(mayBeBalancer bool) bool {
	for timeout := retry.FirstByteTimeout; ; timeout = min(2*timeout, time.Minute) {
		switch n.stateAfterDialing(timeout) {
		case connectivity.Ready:
			return true
		case connectivity.Shutdown:
			return false
		}
		if mayBeBalancer {
			n.conn.HangUp()
		}
	}
}

// stateAfterDialing returns the state of n as soon as it is connected or closed, or after the timeout.
func (n *node) stateAfterDialing(timeout time.Duration) connectivity.State {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	for {
		state := n.conn.GetState()
		settled := state == connectivity.Ready || state == connectivity.Shutdown
		if settled || !n.conn.WaitForStateChange(ctx, state) {
			return state
		}
	}
}

// settleSpares ends the races that have a winner. ns.mu must be held.
func (ns *nodes) settleSpares() {
	for i, n := range ns.endpoints {
		switch {
		case n.spare == nil:
		case n.silent() && n.spare.connected() && n.spare.responded.Load():
			ns.endpoints[i] = n.spare
			n.spare = nil
			ns.forget(n)
			ns.closeLater(n)
		case !n.silent() || !n.established(): // in the second case gRPC redials n itself
			ns.closeLater(n.spare)
			n.spare = nil
		}
	}
}
