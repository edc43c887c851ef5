// Package transport implements the gRPC protocol between clients and nodes, and between nodes.
//
// A call passes through these files:
//
//   - stream_client.go: a [Stream] multiplexes concurrent calls over one gRPC stream, the Exchange
//     method. stream_encode.go and stream_decode.go contain its codec.
//   - server.go, authenticate.go, authorize.go, quota.go: a [Server] receives the call,
//     authenticates the client and checks its permissions. internal/clientport limits connections
//     and per-client resource use.
//   - stream_server.go, or handler.go for a call that uses its own gRPC method: the call is
//     dispatched to the node's [Backend]. [Starter] and [WaitStarter] avoid a goroutine per call.
//   - forward.go: on a follower, the Backend returns [sema.NotLeaderError], and the call is
//     forwarded to the leader, once and with the same deadline. If there is no leader, the call
//     waits for one.
//
// [Backend.Wait] runs for as long as the caller is queued. If the leader changes, the call returns
// to the client, which resumes its queue position on the new leader. [Local] provides the same
// service as a Server to callers in the same process. [ErrorToStatus] and [ErrorFromStatus] convert
// errors to and from gRPC statuses, using a single table.
//
// # Wire protocol
//
// The protocol is defined and documented in proto/sema/v1/sema.proto and the other files in that
// directory. A message is at most 1 MiB. The protocol also uses three metadata keys:
//
//   - "sema-forwarded" marks a forwarded call.
//   - "sema-leader" is the leader's address, in the response header of a node that forwarded the
//     call.
//   - "sema-node" is the ID of the responding node.
package transport
