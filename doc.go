// Package sema defines the API of Sema, a distributed lock service. Sema provides named mutexes,
// counting semaphores and read-write locks, replicated with Raft across three or more nodes.
//
// This package contains the [Service] interface, its result types ([Info] and [Status]), its
// errors, and [Isolate], which runs a function while holding a lock. It imports only the standard
// library and, on macOS, golang.org/x/sys, so a library that only accepts a Service does not depend
// on gRPC or Raft. Two packages provide a Service:
//
//   - Package client connects to a cluster over the network.
//   - Package cluster embeds a node in your process. Use the client that Node.Client returns,
//     which works on any node. The node also implements Service itself, but those methods fail
//     unless it is the leader.
//
// Both can wait in a queue for a lock (see [Waiter]). Most programs should use
// [client.Client.Lock], which renews the lock in the background.
//
// # Terminology
//
// A semaphore is a named lock. It does not have to be created first. By default it is a mutex. With
// [Terms], the options of an acquire, it can have several holders: for example four concurrent
// exports, or many readers. A hold is one grant of a semaphore to one holder.
//
// Each hold has a time to live (TTL), which the API calls its timeout. The TTL counts from the
// acquire or from the last renewal, which the API calls a touch. A hold whose TTL has passed is
// expired, or overdue. It stays in place, and its holder can still renew it, until another client
// requests the semaphore and reclaims it.
//
// Clients that wait for a semaphore form a FIFO queue, which the API calls the line. A [Ticket]
// describes a waiter, and a [Place] its position.
//
// Each hold also has a fencing token, a number that increases with every grant in the cluster.
//
// # Mutual exclusion and fencing
//
// As long as a holder's process keeps running, and so can check its clock, no other client acquires
// the semaphore unless the Terms allow it. A process that is paused, or whose machine is suspended,
// cannot check its clock. It learns that it lost the lock only when it next checks its context, and
// it may write before that.
//
// Fencing tokens protect a resource from such late writes. The resource stores the highest [Info.Token]
// that it has seen, and rejects a lower one. Begin each transaction with that check, and read and write inside it: a
// check of only the write would let an earlier holder write after your read. Concurrent holders have
// different tokens, so check [Info.Fence] instead if the semaphore can have several holders. Package
// fence implements both checks. Martin Kleppmann's "How to do distributed locking" (2016) explains
// why every lock service needs fencing.
//
// [client.Client.Lock]: https://pkg.go.dev/github.com/semanode/sema/client#Client.Lock
package sema
