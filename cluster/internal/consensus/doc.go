// Package consensus runs hashicorp/raft for a Sema node. In some cases the library on its own would
// let the nodes' logs diverge or the cluster stall. This package prevents that by wrapping raft's
// access to the disk, the network and the state machine. Each component documents the failure that
// it prevents, so read that before removing one that looks redundant.
//
// A node opens a [Transport] and a [Store], and then a [Raft] on top of both:
//
//	Store            stops the node when its disk fails or hangs
//	  asyncLogStore  lets the leader write its log in parallel with its followers
//	  stableStore    discards a partly written vote
//	  snapshotStore  receives the leader's snapshot while the node keeps voting
//	  ownSnapshots   suspends local snapshots while the leader's is installed
//	Transport        controls what is sent to other nodes, in which term, and when
//	  pipeline       sends entries to a follower that is keeping up
//	  backoff        delays entries for an unreachable member
//	  rpcFilter      checks incoming requests before raft's main loop sees them
//	leader_failure   detects the loss of the leader
//	election         then starts an election
//	transfer         transfers leadership to another node
//	main_loop        stops the node when raft is stuck
//
// # Goroutines
//
// The node starts these and waits for them:
//
//	StandForElection   campaigns when the leader is lost   periodic, and on disconnects
//	WatchMainLoop      checks that raft responds           periodic
//	Store.WatchHealth  detects that a slow disk recovered  periodic while the disk is slow
//
// The package starts these itself:
//
//	rpcFilter.run                delivers requests to raft      until the transport closes
//	rpcFilter.receiveSnapshot    receives one snapshot          until its connection closes
//	rpcFilter.filterVoteRequest  checks one vote request        until raft has the request
//	asyncLogStore.write          writes the leader's entries    stops before the disk closes
//	pipeline.forward             relays a follower's responses  until raft or its pipeline stops
//
// [Raft.Await] starts a goroutine for each raft future. It exits when the future completes or
// [Config.Aborted] is closed; see [EndWith].
package consensus
