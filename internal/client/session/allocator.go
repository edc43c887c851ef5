package session

import "github.com/semanode/sema"

// Allocator allocates attempts for code that sends acquires without a [Session]. It uses as few client IDs as possible,
// because the cluster remembers each one for hours. It is safe for concurrent use.
type Allocator struct{ attempts *attempts }

// NewAllocator returns an Allocator for a node or a gateway. It has a random client ID, and numbers consecutively.
func NewAllocator() Allocator { return Allocator{newAttempts(NewClientID(), consecutive)} }

// NewClientAllocator returns an Allocator whose attempts differ between restored copies of the process.
func NewClientAllocator() Allocator { return Allocator{newAttempts(NewClientID(), withSkips)} }

// Begin opens an attempt. The caller must call [OpenAttempt.End].
func (n Allocator) Begin() OpenAttempt {
	a := n.attempts.begin()
	return OpenAttempt{a.toRequest(), a}
}

// OpenAttempt is an attempt whose outcome the cluster must remember.
type OpenAttempt struct {
	sema.Attempt
	open Attempt
}

// RecordFinished records that a is the nth attempt of its call that failed with [sema.ErrAttemptFinished], and reports
// whether the call may make another.
func (a OpenAttempt) RecordFinished(n int) (tryAgain bool) { return a.open.recordFinished(n) }

// End allows the cluster to forget the outcome. A release can still cancel the attempt.
func (a OpenAttempt) End() { a.open.end() }
