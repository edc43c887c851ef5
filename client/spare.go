package client

// If a connection goes silent, a new one may work: the network may have lost the old one, or a load balancer may select
// a better node. But the node may only be busy, and then the old connection responds long before a new one is ready. A
// client that has no better node therefore races the two, and closes the loser.

// dialSpare starts that race if the endpoint n is silent. ns.mu must be held.
func (ns *nodes) dialSpare(n *node) {
	if n.spare == nil && n.silent() && n.established() {
		n.spare, _ = ns.newEndpoint(n.endpoint, n.resolved) // the address was accepted before
	}
	if n.spare != nil {
		n.spare.conn.ConnectSoon()
	}
}

// settleSpares ends the races that have a winner. ns.mu must be held.
func (ns *nodes) settleSpares() {
	for i, n := range ns.endpoints {
		switch {
		case n.spare == nil:
		case n.silent() && n.spare.connected():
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
