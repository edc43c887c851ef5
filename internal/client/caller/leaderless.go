package caller

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	healthv1 "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/semanode/sema/internal/client/retry"
	"github.com/semanode/sema/internal/client/rpcclient/nodeconn"
	"github.com/semanode/sema/internal/lib/wakeup"
	"github.com/semanode/sema/internal/wire/semav1"
)

// A node that is cut off from its peers still responds, so nothing closes its connections. If the client's only endpoint
// is a load balancer, only a new connection leads to another node. The client therefore dials the endpoint at growing
// intervals, and keeps its calls on the old connection until a new one reaches a node that has a leader.

// leaderSearch is the state of that search for one endpoint. It is guarded by nodes.mu.
type leaderSearch struct {
	running  bool
	failedAt time.Time // when a call last failed for lack of a leader
	// passedCheck is set while the node passes its health checks, and contradicted if it has since reported "no leader"
	// to a call. A reverse proxy can forward the checks to another node than the multiplexed stream.
	passedCheck, contradicted bool
}

// lostLeader records that n could not complete a call at the leader. confirmed means that n has waited for a leader in
// vain, and gave no usable hint. If n may be the only route to the cluster, lostLeader starts a search that ctx can cancel.
func (ns *nodes) lostLeader(ctx context.Context, n *node, confirmed bool) {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	isOnlyEndpoint := ns.configured == 1 && slices.Index(ns.endpoints, n) == 0 // the others are addresses of its name
	if !isOnlyEndpoint {
		return
	}
	n.search.failedAt = time.Now()
	if confirmed && n.search.passedCheck {
		n.search.contradicted = true
	}
	if !n.search.running {
		n.search.running = true
		ns.closing.Go(func() { ns.searchLeader(ctx, n) })
	}
}

// searchLeader monitors n while its calls fail, and tries to replace it while it has no leader. One check would not be
// enough, because a node can fail calls before its health service reports the cause.
func (ns *nodes) searchLeader(ctx context.Context, n *node) {
	pause := retry.MinLeaderSearchPause
	for wakeup.Sleep(ctx, pause-rand.N(pause/4)) && ns.continueSearch(n) {
		if ns.needsReplacement(ctx, n) {
			ns.tryReplacement(ctx, n)
			pause = min(2*pause, retry.MaxLeaderSearchPause)
		}
	}
}

// continueSearch reports whether a call to n has failed recently, and otherwise ends the search.
func (ns *nodes) continueSearch(n *node) bool {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	if n.retired || time.Since(n.search.failedAt) > retry.LeaderSearchTime {
		n.search = leaderSearch{}
	}
	return n.search.running
}

// needsReplacement reports whether calls depend on n, and n has no leader.
func (ns *nodes) needsReplacement(ctx context.Context, n *node) bool {
	ns.mu.Lock()
	usesAnother := ns.preferred != nil && ns.preferred != n && ns.preferred.connected()
	ns.mu.Unlock()
	if usesAnother {
		return false
	}
	health := n.health(ctx)

	ns.mu.Lock()
	defer ns.mu.Unlock()
	n.search.passedCheck = health == healthv1.HealthCheckResponse_SERVING
	if !n.search.passedCheck {
		n.search.contradicted = false
	}
	return n.search.contradicted || health == healthv1.HealthCheckResponse_NOT_SERVING
}

// tryReplacement opens another connection to the endpoint of n, and replaces n if only the new one leads to a leader.
func (ns *nodes) tryReplacement(ctx context.Context, n *node) {
	candidate, err := ns.newEndpoint(n.endpoint, n.resolved)
	if err != nil {
		return // the address was accepted before
	}
	hasLeader := candidate.health(ctx) == healthv1.HealthCheckResponse_SERVING
	isBetter := hasLeader && ns.needsReplacement(ctx, n)

	ns.mu.Lock()
	defer ns.mu.Unlock()
	i := slices.Index(ns.endpoints, n)
	if !isBetter || i < 0 {
		ns.closeLater(candidate)
		return
	}
	ns.endpoints[i] = candidate
	ns.forget(n)
	ns.closeLater(n)
}

// health returns whether n reaches a leader. The status is UNKNOWN if the check fails.
func (n *node) health(ctx context.Context) healthv1.HealthCheckResponse_ServingStatus {
	ctx, cancel := context.WithTimeout(nodeconn.KeepOpen(ctx), retry.DialTimeout)
	defer cancel()
	req := &healthv1.HealthCheckRequest{Service: semav1.Sema_ServiceDesc.ServiceName}
	resp, err := healthv1.NewHealthClient(n.conn).Check(ctx, req)
	if err != nil {
		return healthv1.HealthCheckResponse_UNKNOWN
	}
	return resp.GetStatus()
}
