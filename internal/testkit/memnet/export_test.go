package memnet

// Window is the maximum number of bytes in flight in one direction.
const Window = window

// Backlog is how many connections wait to be accepted.
const Backlog = backlog

// TrackedConns returns how many connections the network still tracks.
func (n *Network) TrackedConns() int { return len(n.connections()) }
