package wire

import "context"

// Priority decides which calls a node rejects first when it runs out of memory for calls in progress.
type Priority uint8

// The priorities, from the first to be rejected to the last.
const (
	PriorityOrdinary  Priority = iota // acquires and reads
	PriorityEssential                 // renewals and releases
	PriorityOperator                  // status, membership changes and backups
	PriorityFollowUp                  // an undo or renewal that completes an admitted acquire, and is never rejected
	PriorityImmediate                 // stale reads, which never wait and are never rejected
)

// A Reserver is a [Backend] that limits the memory of calls in progress. Each call reserves its own memory. An adapter
// needs Reserve only if a request also waits outside of the backend, for example between two tries.
type Reserver interface {
	// Reserve reserves the memory for one request, plus extraBytes. Until release is called, that reservation covers
	// the calls with the returned context, and a further Reserve with that context does nothing. If the memory is
	// used up, the error matches [sema.ErrOverloaded] or [sema.ErrNotLeader].
	Reserve(ctx context.Context, priority Priority, extraBytes uint64) (_ context.Context, release func(), err error)
}
