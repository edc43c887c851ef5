package caller

import (
	"cmp"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/client/retry"
)

// Any endpoint may be a load balancer, which forwards a new connection to another node. After a rejection, background
// renewals and the retries of the rejected call therefore move to a substitute connection. The endpoint's own connection
// stays open for its other calls.

// setRejected records whether conn should be replaced.
func (ns *nodes) setRejected(conn *node, rejected bool) {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	conn.rejected = rejected
}

// connectionOrSubstitute returns n or its substitute. It first replaces a rejected connection, if the budget allows
// that. ns.mu must be held.
func (ns *nodes) connectionOrSubstitute(n *node, budget *retry.RedialBudget) (*node, error) {
	if n.retired {
		return ns.extraConnection(n)
	}
	conn := cmp.Or(n.substitute, n)
	if !conn.rejected || !budget.Take(time.Now()) {
		return conn, nil
	}
	conn, err := ns.newNode(n.endpoint, n.resolved)
	if err != nil {
		return nil, err
	}
	ns.dropSubstitute(n)
	n.substitute = conn
	return conn, nil
}

// dropSubstitute closes the substitute of n, if it has one, once its tries have ended. ns.mu must be held.
func (ns *nodes) dropSubstitute(n *node) {
	if n.substitute != nil {
		ns.closeLater(n.substitute)
		n.substitute = nil
	}
}

// pickSubstitute returns the connection for a call that n has rejected. It stays open until the caller calls
// renewals.Done.
func (ns *nodes) pickSubstitute(n *node, budget *retry.RedialBudget) (*node, error) {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	if ns.closed {
		return nil, sema.ErrClosed
	}
	conn, err := ns.connectionOrSubstitute(n, budget)
	if err != nil {
		return nil, err
	}
	conn.renewals.Add(1)
	return conn, nil
}
