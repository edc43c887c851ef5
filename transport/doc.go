// Package transport is not meant for applications, which use package client or cluster, and can change in any release. It
// implements the gRPC protocol between clients and nodes, and between nodes.
//
// An [rpcclient.Stream] multiplexes a client's concurrent calls over one gRPC stream, the Exchange method. A
// [Server] receives them, as well as calls that use their own gRPC method and, through a [Gateway],
// HTTP requests. For every protocol, it authenticates the client, checks its permissions and limits,
// and passes the call to the node's [wire.Backend]. [wire.Backend.Start] avoids a goroutine per call.
//
// On a follower, the Backend returns [sema.NotLeaderError], and the Server forwards the call to the
// leader, once and with the same deadline. If there is no leader, the call waits for one.
//
// [wire.LockAPI.Wait] runs for as long as the caller is queued. If the leader changes, the call returns
// to the client, which resumes its queue position on the new leader. [Local] provides the same
// service as a Server to callers in the same process. [wire.ErrorToStatus] and [wire.ErrorFromStatus] convert
// errors to and from gRPC statuses, using a single table.
//
// # Wire protocol
//
// The protocol is defined and documented in proto/sema/v1/sema.proto and the other files in that
// directory. A message is at most 1 MiB. The protocol also uses these metadata keys:
//
//   - "sema-forwarded" marks a forwarded call.
//   - "sema-id-only" makes Status return only the cluster's ID. Like a health check, that needs no
//     permission, counts toward no limit and is not audited.
//   - "sema-keepalive" requests periodic empty messages on a watch. A node that sends them repeats
//     the key in its response header.
//   - "sema-leader" is the leader's address, in the response header of a node that forwarded the
//     call.
//   - "sema-node" is the ID of the responding node.
package transport
