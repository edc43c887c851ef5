package load

import "context"

// Locker is one worker's client for the service under test. Only one goroutine uses it at a time. Its
// methods must return soon after ctx is done. If the service does not support an operation, the error
// matches [errors.ErrUnsupported], and a run that needs the operation fails.
type Locker interface {
	// TryAcquire tries once and never waits. It returns false if the lock is already held, even by this
	// Locker.
	TryAcquire(ctx context.Context, name string) (acquired bool, err error)
	// Touch renews a lock that TryAcquire acquired.
	Touch(ctx context.Context, name string) error
	// Release releases a lock that TryAcquire or Lock acquired, or may have acquired before returning
	// an error. It succeeds if the lock is not held.
	Release(ctx context.Context, name string) error
	// Lock waits until it has acquired the lock. The Locker renews the lock until Release.
	Lock(ctx context.Context, name string) error
	// Get reads the lock's holder. It succeeds if the lock is free.
	Get(ctx context.Context, name string) error
	// Close is called once, after all other calls.
	Close() error
}
