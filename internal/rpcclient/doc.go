// Package rpcclient implements the calling side of the gRPC protocol: connections to nodes, and the
// stream that multiplexes calls. Clients use it to reach a node, and followers to reach the leader.
// Package transport exports its types as aliases, so their methods are part of the public API.
package rpcclient
