package client

import (
	"errors"
	"slices"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/retry"
)

// Each node has its own copy of the access file, so nodes disagree while a change is being distributed. One node's
// rejection must not cost a lock or leave it held. Renewals and releases therefore try the other nodes before they fail.

// accessRejections records the nodes that have rejected a call's credentials or permissions.
type accessRejections struct {
	nodes []*node
	last  error // nil if there are none
}

// mayBeAcceptedElsewhere reports whether the call must try another node after err.
func (t *retryState) mayBeAcceptedElsewhere(err error) bool {
	keepsOrFrees := t.kind == renewCall || t.kind == releaseCall
	rejected := errors.Is(err, sema.ErrUnauthenticated) || errors.Is(err, sema.ErrDenied)
	return keepsOrFrees && rejected
}

// recordRejection makes the call skip n in this round, and reports whether this is n's first rejection of the call.
func (t *retryState) recordRejection(n *node, err error) (first bool) {
	t.tried = append(t.tried, n)
	t.rejected.last = err
	if slices.Contains(t.rejected.nodes, n) {
		return false
	}
	t.rejected.nodes = append(t.rejected.nodes, n)
	return true
}

// finalRejection returns the call's error if a node has rejected it and none is left to try, and otherwise nil.
func (t *retryState) finalRejection() error {
	if t.rejected.last == nil || t.nodes.hasUntried(t.tried) {
		return nil
	}
	return t.giveUpError(t.rejected.last)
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

// hasUntried reports whether an endpoint is neither in tried nor down.
func (ns *nodes) hasUntried(tried []*node) bool {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	return slices.ContainsFunc(ns.endpoints, func(e *node) bool { return !slices.Contains(tried, e) && !e.down() })
}
