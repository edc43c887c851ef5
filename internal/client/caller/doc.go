// Package caller sends the Go client's requests to a cluster. It selects a node, follows the leader, and retries each
// request until it gets a response or its context is done. It keeps no state about locks: package client decides when to
// acquire, renew and release them.
//
// A [Caller] has one method for each request. A call is one invocation of such a method, and a try is one transmission of
// its request to one node. A call that gives up without a response returns [sema.ErrOutcomeUnknown] if a try may have
// changed something, and otherwise a [NoLeaderError], or [sema.ErrClosed] after [Caller.Close].
//
// docs/internals/client-policy.md has the rules that the clients in all languages share, and package retry has the time
// limits.
//
// # Layers
//
// A call passes through these layers, from the top down:
//
//   - The methods in locks.go, renew.go, reads.go and so on encode a request and interpret its response. Watches and
//     status requests have loops of their own, in watch.go and status.go.
//   - call.go repeats a call with one try at a time. hedge.go repeats renewals, whose tries stay open. verify.go checks that
//     a response belongs to its request.
//   - retry.go and rejection.go determine what follows a failed try, for all loops. rejection.go also repeats a
//     rejected release.
//   - nodes.go selects the node of each try from the endpoints, their addresses (resolver.go) and the leader's
//     address, which same_cluster.go checks first.
//   - Packages rpcclient and nodeconn detect that a stream or a connection is silent.
//
// # Connections
//
// The type node is one connection. A new one may work where the old one does not, and may reach another member behind a
// load balancer. A Caller creates a further connection to the same address in five cases:
//
//	Cause                            Connection  It carries                       File
//	The connection is silent         spare       all calls, if it responds first  spare.go
//	The only endpoint has no leader  candidate   all calls, if it has a leader    leaderless.go
//	A renewal's try may hang         extra       the next renewals                hedge.go
//	The credentials were rejected    substitute  renewals, and the rejected call  substitute.go
//	A failed node is not needed      idle        all calls, once it is used       redial.go
//
// # Tests
//
// Most tests are in package client, because they check what a program observes, such as a lock that survives a failure.
// The test of each rule states its motivation. Before you remove a rule, run that test without it.
package caller
