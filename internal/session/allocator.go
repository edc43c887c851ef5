package session

import "github.com/semanode/sema"

// Allocator allocates attempts for code that sends acquires without a [Session]. It uses as few client IDs as possible,
// because the cluster remembers each one for hours. It is safe for concurrent use.
type Allocator struct{ attempts *attempts }

// NewAllocator returns an Allocator with a random client ID.
func NewAllocator() Allocator { return Allocator{newAttempts(NewClientID())} }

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

// End allows the cluster to forget the outcome. A release can still cancel the attempt.
func (a OpenAttempt) End() { a.open.end() }
