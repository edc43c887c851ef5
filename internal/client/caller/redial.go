package caller

import (
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"

	"github.com/semanode/sema/internal/client/retry"
	"github.com/semanode/sema/internal/client/rpcclient/nodeconn"
)

// Thousands of clients may dial a node that is down, and would swamp it with handshakes when it returns. A client
// therefore dials eagerly only at the start of an outage or while it has no connection at all, and stops once another
// node has served it.

// reconnectParams keeps gRPC's own redials within the documented time to reconnect.
var reconnectParams = grpc.ConnectParams{
	Backoff:           backoff.Config{BaseDelay: time.Second, Multiplier: 1.6, Jitter: 0.2, MaxDelay: 4 * time.Second},
	MinConnectTimeout: retry.DialTimeout,
}

// down reports whether the last attempt to connect to n has failed.
func (n *node) down() bool { return n.conn != nil && nodeconn.Failing(n.conn.Conn) }

// redial prepares the retry of a call that first failed at the given time. It either starts new connection attempts to
// the endpoints that are down, or returns them, so that the call leaves them to gRPC's backoff.
func (ns *nodes) redial(since time.Time) (skip []*node) {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	eager := time.Since(since) < retry.EagerRedialTime || !slices.ContainsFunc(ns.endpoints, (*node).connected)
	for _, e := range ns.endpoints {
		switch {
		case !e.down():
		case eager:
			e.conn.ConnectSoon()
		default:
			skip = append(skip, e)
		}
	}
	return skip
}

// stopRedialing replaces the connections of the endpoints that are down with idle ones, which is the only way to stop
// gRPC's redials. The next call that needs such an endpoint dials it.
func (ns *nodes) stopRedialing() {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	for i, e := range ns.endpoints {
		if !e.down() || e.silent() || len(ns.endpoints) == 1 { // a silent node is avoided until it responds
			continue
		}
		if idle, err := ns.newNode(e.endpoint, e.resolved); err == nil { // the address was accepted before
			idle.avoidUntil = e.avoidUntil
			ns.forget(e)
			ns.closeLater(e)
			ns.endpoints[i] = idle
		}
	}
}
