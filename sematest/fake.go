// Package sematest provides an in-memory fake of Sema for unit tests.
//
//	locks := sematest.New(t)
//
// The fake implements [sema.Service]. Its Client field is a real client, so Lock, TryLock and the
// other methods behave as they do with a cluster, including permits, shared locks, multi-locks, hold
// times and revocation. The fake uses no network or files and starts instantly, so each test can have
// its own. It runs the same state machine as a real node and passes [testcluster.TestService].
//
// # Time
//
// [Fake.Advance] moves the cluster's time forward, which expires locks that are not being renewed.
// To also advance the timers and deadlines of the code under test, create the Fake inside a
// [testing/synctest] bubble. There, time.Sleep(time.Hour) returns immediately, and locks expire or
// are renewed as they would in a real hour.
//
//	synctest.Test(t, func(t *testing.T) {
//		locks := sematest.New(t)
//		...
//	})
//
// # Limitations
//
// The fake never fails. To test how your code handles leader failures, pauses or lost responses,
// use package testcluster, which runs real nodes.
//
// [testcluster.TestService]: https://pkg.go.dev/github.com/semanode/sema/testcluster#TestService
package sematest

import (
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/transport"
)

// Fake is an in-memory lock service together with one client. It is safe for concurrent use.
type Fake struct {
	*client.Client // for code that needs a client

	tb    testing.TB
	node  *fakenode.Node
	local markedLocal
}

// markedLocal makes clients mark the locks that they renew, so that Advance does not expire them.
type markedLocal struct{ *transport.Local }

// MarkRenewedLocks is the marker method by which package client recognizes this type.
func (markedLocal) MarkRenewedLocks() {}

// New returns a Fake that is shut down when the test ends.
func New(tb testing.TB) *Fake {
	node := &fakenode.Node{ReclaimExpired: true}
	f := &Fake{tb: tb, node: node, local: markedLocal{transport.NewLocal(transport.ServerConfig{NodeID: "fake", Backend: node})}}
	tb.Cleanup(f.local.Stop)
	f.Client = f.NewClient()
	return f
}

// NewClient returns another client of the same Fake, for example to hold a lock that the code under
// test needs. Close the client to simulate a crash. Otherwise it is closed when the test ends.
func (f *Fake) NewClient() *client.Client {
	c := client.NewLocal(f.local, nil)
	f.tb.Cleanup(func() { _ = c.Close() }) // cannot fail
	return c
}

// EnableClockTokens makes further tokens count from the Unix time in microseconds, as those of
// a real cluster do. Call it before the first lock if a fenced database outlives the Fake. The time
// includes earlier calls of [Fake.Advance], and starts at the same value in every synctest bubble.
func (f *Fake) EnableClockTokens() { f.node.EnableClockTokens() }

// Advance moves the cluster's time forward by d. Locks that expire as a result are reclaimed as
// soon as another client requests or waits for them. Locks that are renewed automatically stay
// valid: a [client.Lock] until it is unlocked or its client is closed, and the lock of
// [sema.Isolate] until the work returns. Advance does not affect the test's own timers and
// contexts; see the package documentation.
//
// If such a lock was revoked or reaches its maximum hold time, Advance cancels its context. The lock
// expires between two thirds of a TTL and one TTL after its renewals end, unless it is released.
//
// [sema.Isolate]: https://pkg.go.dev/github.com/semanode/sema#Isolate
func (f *Fake) Advance(d time.Duration) {
	f.tb.Helper()
	if d < 0 {
		f.tb.Errorf("sematest: Advance(%v): the duration must not be negative", d)
		return
	}
	f.node.Advance(d)
}

// RevokeHolder revokes the lock on a semaphore, or the oldest if there are several. Unlike
// [client.Client.Revoke], it does not wait for a renewal: the context of a [client.Lock], or of the work in
// sema.Isolate, is canceled with cause sema.ErrRevoked before RevokeHolder returns. The lock stays held until
// it is released or expires, and can be renewed for grace. RevokeHolder fails the test if the semaphore is
// not held.
func (f *Fake) RevokeHolder(name string, grace time.Duration) {
	f.tb.Helper()
	if err := sema.ValidateGrace(grace); err != nil {
		f.tb.Errorf("sematest: RevokeHolder(%q): %v", name, err)
	} else if f.node.RevokeHolder(name, grace).Token == 0 {
		f.tb.Errorf("sematest: RevokeHolder(%q): the lock is not held", name)
	}
}

// Lose ends the lock on a semaphore, as a cluster does when a holder stops renewing. If there
// are several holders, it ends the oldest. The context of a [client.Lock], or of the work in
// sema.Isolate, is canceled with cause sema.ErrLost before Lose returns and before another client
// can acquire the lock. Lose fails the test if the semaphore is not held.
func (f *Fake) Lose(name string) {
	f.tb.Helper()
	if f.node.Lose(name).Token == 0 {
		f.tb.Errorf("sematest: Lose(%q): the lock is not held", name)
	}
}
