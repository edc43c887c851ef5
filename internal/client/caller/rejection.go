package caller

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/client/retry"
)

// Each node has its own copy of the access file, so nodes disagree while a change is being distributed. One node's
// rejection must not cost a lock or leave it held. Renewals and releases therefore try the other nodes before they fail.
// So does every call whose credentials are rejected, because a node with a wrong clock rejects every JWT.

// minRejections is how often the credentials of a call other than a renewal or release are rejected before it fails, even
// if there are fewer endpoints, which may be load balancers.
const minRejections = 4

// minReleaseRepeats is how often a rejected release is repeated even if there are fewer endpoints, which may be load balancers.
const minReleaseRepeats = 3

// A tryOutcome is what a node's last finished try implies for a call that some node has rejected.
type tryOutcome int

const (
	nodeUntried     tryOutcome = iota
	nodeMayAccept              // it has returned a temporary error
	nodeRejected               // it has rejected the call's credentials or permissions
	nodeUnreachable            // it is down or frozen
	nodeTimedOut               // it is connected, but has not responded in time
)

// accessRejections records the nodes that have rejected a call's credentials or permissions.
type accessRejections struct {
	nodes []*node
	last  error // nil if there are none
	count int   // since an endpoint last stopped rejecting the call

	outcomes map[*node]tryOutcome // of all nodes that were tried
}

func rejectsCaller(err error) bool {
	return errors.Is(err, sema.ErrUnauthenticated) || errors.Is(err, sema.ErrDenied)
}

// mayBeAcceptedElsewhere reports whether the call must try another node after err.
func (t *retryState) mayBeAcceptedElsewhere(err error) bool {
	if t.keepsOrFrees() {
		return rejectsCaller(err)
	}
	return errors.Is(err, sema.ErrUnauthenticated) && !t.nodes.local
}

func (t *retryState) keepsOrFrees() bool { return t.kind == renewCall || t.kind == releaseCall }

// hasFewRejections reports whether the call must continue even if every endpoint has rejected it.
func (t *retryState) hasFewRejections() bool {
	return !t.keepsOrFrees() && t.rejected.count < minRejections
}

// recordRejection makes the call skip n in this round, and reports whether the next try needs no backoff.
func (t *retryState) recordRejection(n *node, err error) (immediately bool) {
	t.tried = append(t.tried, n)
	t.rejected.last = err
	t.rejected.count++
	t.nodes.setRejected(n, true)
	if slices.Contains(t.rejected.nodes, n) {
		return t.hasFewRejections()
	}
	t.rejected.nodes = append(t.rejected.nodes, n)
	return true
}

// recordOutcome stores the result of a finished try for finalRejection.
func (t *retryState) recordOutcome(n *node, err error, sent bool) {
	if t.rejected.outcomes == nil {
		t.rejected.outcomes = map[*node]tryOutcome{}
	}
	switch {
	case t.mayBeAcceptedElsewhere(err):
		t.rejected.outcomes[n] = nodeRejected
	case !sent || n.silent():
		t.rejected.outcomes[n] = nodeUnreachable
	case timedOut(err):
		t.rejected.outcomes[n] = nodeTimedOut
	case t.rejected.outcomes[n] == nodeRejected: // a load balancer has selected another node, or the credentials are new
		t.rejected.outcomes[n] = nodeMayAccept
		t.rejected.count = 0
	default:
		t.rejected.outcomes[n] = nodeMayAccept
	}
}

// unresponsive reports whether the last finished try at n got no response.
func (t *retryState) unresponsive(n *node) bool {
	outcome := t.rejected.outcomes[n]
	return outcome == nodeUnreachable || outcome == nodeTimedOut
}

// finalRejection returns the call's error if a node has rejected it and no other is likely to accept it, and otherwise nil.
func (t *retryState) finalRejection() error {
	if t.rejected.last == nil || t.hasFewRejections() {
		return nil
	}
	count := t.nodes.countOutcomes(t.rejected.outcomes)
	if count[nodeUntried] > 0 {
		return nil
	}
	mostReject := count[nodeRejected] > count[nodeMayAccept]+count[nodeTimedOut]
	if mostReject && !t.keepsOrFrees() { // a proxy can return temporary errors for as long as its node is down
		return t.giveUpError(t.rejected.last)
	}
	if count[nodeMayAccept] > 0 {
		return nil
	}
	if count[nodeTimedOut] >= count[nodeRejected] && count[nodeTimedOut] > 0 { // they may be waiting for an election
		return nil
	}
	return t.giveUpError(t.rejected.last)
}

// countOutcomes returns the number of endpoints with each outcome.
func (ns *nodes) countOutcomes(outcomes map[*node]tryOutcome) map[tryOutcome]int {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	count := map[tryOutcome]int{}
	for _, e := range ns.endpoints {
		outcome := outcomes[e]
		if outcome != nodeRejected && e.down() {
			outcome = nodeUnreachable
		}
		count[outcome]++
	}
	return count
}

// avoidRejecting keeps later calls away from the nodes that rejected a call which another node has accepted, even if one
// of them is the leader. A call that all nodes reject is no evidence against any of them.
func (t *retryState) avoidRejecting(accepted *node) {
	for _, n := range t.rejected.nodes {
		if n != accepted {
			t.nodes.failed(n, false, retry.AvoidTime)
		}
	}
}

// tryEndpoint makes one try at n. If n has rejected the call's credentials before, the try uses a substitute connection.
// Renewals and releases choose their substitutes themselves.
func (t *retryState) tryEndpoint(ctx context.Context, n *node, try tryFunc) (leader string, sent bool, err error) {
	if t.keepsOrFrees() || !slices.Contains(t.rejected.nodes, n) {
		return try(ctx, n, t.maybeApplied)
	}
	conn, err := t.nodes.pickSubstitute(n, &n.callRedials)
	if err != nil {
		return "", false, err
	}
	ctx, cancel := context.WithCancel(ctx)
	end := sync.OnceFunc(func() {
		cancel()
		conn.renewals.Done()
	})
	defer end()
	// Close waits for the tries on a substitute that has been replaced, and the loop of a watch may be calling it.
	defer context.AfterFunc(t.life, end)()
	leader, sent, err = try(ctx, conn, t.maybeApplied)
	t.nodes.setRejected(conn, rejectsCaller(err) || conn.silent())
	return leader, sent, err
}

// repeatRelease repeats a release on substitute connections to the endpoints that have rejected it, and returns the call's
// result. At first, a temporary error does not count toward the limit, because that node may accept a retry.
func (t *retryState) repeatRelease(ctx context.Context, try tryFunc) error {
	began := time.Now()
	endpoints := t.rejected.nodes
	repeats := max(minReleaseRepeats, len(endpoints))
	for failures := 0; failures < repeats && !expired(ctx); {
		n := endpoints[failures%len(endpoints)]
		conn, err := t.nodes.pickSubstitute(n, &n.releaseRedials)
		if err != nil {
			return t.finalError(err)
		}
		sent, err := t.tryWhileConnecting(ctx, conn, try)
		conn.renewals.Done()
		if err == nil {
			return nil
		}
		action, applied := classify(err, sent)
		if action == finalResponse {
			return err
		}
		t.maybeApplied = t.maybeApplied || applied
		counts := action == giveUp || time.Since(began) > retry.DialTimeout
		unresponsive := !sent || timedOut(err)
		t.nodes.setRejected(conn, counts || unresponsive)
		if counts {
			failures++
		} else {
			t.backOff(ctx)
		}
	}
	return t.giveUpError(t.rejected.last)
}

// tryWhileConnecting gives a new connection the time of a whole try. A single try waits for it only briefly, and the next
// connection would be no faster.
func (t *retryState) tryWhileConnecting(ctx context.Context, conn *node, try tryFunc) (sent bool, err error) {
	began := time.Now()
	for {
		tryBegan := time.Now()
		_, sent, err = try(ctx, conn, t.maybeApplied)
		failedAtOnce := time.Since(tryBegan) < retry.MinTryTimeout
		connecting := err != nil && !sent && !failedAtOnce
		if !connecting || expired(ctx) || time.Since(began) >= t.tryTimeout {
			return sent, err
		}
	}
}
