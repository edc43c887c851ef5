// Package rpcclient implements the calling side of the gRPC protocol: connections to nodes, and the
// stream that multiplexes calls. Clients use it to reach a node, and followers to reach the leader.
//
// # Streams
//
// A lone caller sends on its own goroutine when gRPC cannot block. A follower forwards acquires, renewals, releases
// and small reads on one shared stream, and the writes need no goroutine on the leader. Other requests are forwarded
// as individual gRPC calls. A stream with thousands of open calls gets a second one for renewals and releases, because
// a node stops reading a full stream.
//
// HTTP/2 windows are fixed at 1 MiB (10 MB/s at 100 ms), which avoids gRPC's bandwidth-probing pings.
//
// # Busy and frozen nodes
//
// Packages nodeconn and caller implement this policy together with this package.
//
// A frozen node does not close its connections. A client or follower that gets no response sends a health check (a
// probe), and after 0.4 s (longer for distant nodes) retries its calls elsewhere. If a node passes probes but does not
// respond, the client avoids it for five times the call's timeout. Behind an HTTP proxy, it also probes on the stream itself.
//
// A busy node misses that timeout too, and a probe or a handshake costs it several times as much as a call. The client
// therefore keeps the connection for 10 s more (a follower for 4 s), and probes later
// and with a longer timeout after any sign of load:
//
//   - A probe or handshake is slow: the node lacks CPU time.
//   - Two calls in a row are slow: the leader's queue is long.
//   - Ready goroutines wait for 25 ms: the client's own process lacks CPU time.
//
// These signs delay neither a renewal, which moves on after a fixed time and keeps its earlier tries open, nor a queued
// waiter. A client without a better node races a new connection against the silent one. Package retry has all timeouts.
//
// A client redials a node that is down at growing intervals of up to 5 s, and stops once another node has served it
// (caller/redial.go). Nodes redial each other within 1 s, and at once after an election. A node yields after every 16
// new connections, so that handshakes do not delay Raft.
package rpcclient
