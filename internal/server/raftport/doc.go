// Package raftport implements the port on which the nodes of a cluster connect to each other. [Mux]
// shares it between raft and forwarded calls. Apart from discovery, it accepts only nodes of the same
// cluster. With TLS, every peer must present a node certificate.
//
// # Protocol
//
// After the TLS handshake, if any, the connecting node sends a hello:
//
//	4 bytes   "SEMA"
//	1 byte    version: 2
//	1 byte    protocol: 1 Raft, 2 forwarded gRPC (sema.v1.Sema), 3 discovery gRPC (sema.v1.Door)
//	16 bytes  cluster ID; ignored for discovery
//	1 byte    name length, at most 128
//	variable  the target's Raft name: id for an initial member, id@incarnation for one that
//	          joined, or empty for any
//
// The response is one byte: 1 accepted, 2 wrong cluster, 3 wrong version, 4 unknown protocol, 5 wrong
// member, 6 the responder is not a member, 7 TLS on only one side, 8 the responder is starting. A
// caller that is not a Sema node gets no response.
//
// Forwarded calls may carry the metadata sema-account-bin, which only the peer port trusts. It holds
// four 4-byte little-endian limits (the identity's holds and tickets, then the cluster's holds and
// names; 0 is unlimited), followed by the identity.
package raftport
