package client

import "github.com/semanode/sema/internal/rpcclient/nodeconn"

// A client's only endpoint may be a load balancer. If its connection goes silent, a new one may reach a better node. But
// the node may only be busy, and then the old connection responds long before a new one is ready. The client therefore
// races the two, and closes the loser.

// raceSilentEndpoint starts or decides that race. ns.mu must be held.
func (ns *nodes) raceSilentEndpoint() {
	current := ns.endpoints[0]
	switch {
	case ns.spare == nil:
		if len(ns.endpoints) > 1 || !current.silent() {
			return
		}
		if n, err := ns.newNode(current.addr, ""); err == nil { // the address was accepted before
			nodeconn.RedialIfSilent(n.conn.Conn)
			ns.rotateFrom(current)
			ns.endpoints[0], ns.spare = n, current
		}
	case current.connected():
		ns.rotateFrom(ns.spare)
		ns.closeLater(ns.spare)
		ns.spare = nil
	case ns.spare.connected():
		ns.rotateFrom(current)
		ns.closeLater(current)
		ns.endpoints[0], ns.spare = ns.spare, nil
	}
}
