package lease

import "context"

// Held is a lock that is being renewed, as sema.Isolate uses it. The caller must call Unlock or Undo.
type Held interface {
	// Context returns the context for the work, which is derived from that of the lease.
	Context() context.Context
	// Lease returns the lock's lease.
	Lease() *Lease
	// Unlock stops the renewals, drops the lease and releases the lock. Its error matches sema.ErrLost if the lock was
	// no longer held.
	Unlock(ctx context.Context) error
	// Undo is like Unlock for a lock under which no work has begun, so no minimum hold time applies. It succeeds if
	// the lock was no longer held.
	Undo(ctx context.Context) error
}
