// Package leader implements what a node does during a term as leader: it admits requests, batches them
// into log entries, measures cluster time and expires locks.
//
// A node creates one [Env], which holds the dependencies, and one [Leader] per term.
//
// # Path of an acquire
//
//  1. [Leader.Start] or [Leader.Call] receives the call (request.go).
//  2. admit responds from memory, or returns a command (admission.go).
//  3. enqueue queues the command (queue.go). The proposer adds it to an entry and submits that to Raft (proposer.go).
//  4. Once the entry is committed, Raft calls [Env.Apply], and completeEntry distributes the results (proposer.go).
//  5. request.complete responds to the caller (request.go).
//
// A Wait takes the same path, and then continues in package waiters until it is granted (wait.go).
//
// # Goroutines
//
// [Leader.Run] runs these until the term ends:
//
//	propose         batches commands into entries
//	completeEntry   delivers results in log order
//	watchDeadlines  reclaims expired locks and requests clock entries
//	watchQueues     drops disconnected waiters and reports queue positions
//	countExpired    counts expired locks, if metrics are enabled
package leader
