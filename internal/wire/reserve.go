package wire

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
