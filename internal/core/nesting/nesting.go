// Package nesting tracks the locks under which a request runs. A waiting request declares them, so that the
// leader can report deadlocks.
package nesting

import "context"

// The limits of a [List].
const (
	MaxLocks = 32
	MaxBytes = 4 << 10 // of all names and owners
)

// Lock identifies an enclosing lock. Any one name identifies a multi-lock.
type Lock struct {
	Name  string
	Token uint64
	// Owner, if not empty, must be the lock's owner. It distinguishes the lock from one with the same name and
	// token in another cluster.
	Owner string
}

// A List holds the locks that enclose a request, innermost first. A nil List is empty. It must not be
// changed once it is shared.
type List struct {
	locks []Lock
	bytes int
}

// Append adds a lock and returns the list, which it allocates if l is nil. It ignores a lock that would exceed
// the limits or has no name or token: that can hide a deadlock, but must not fail the request.
func (l *List) Append(lock Lock) *List {
	bytes := l.Bytes() + len(lock.Name) + len(lock.Owner)
	if lock.Name == "" || lock.Token == 0 || len(l.Locks()) == MaxLocks || bytes > MaxBytes {
		return l
	}
	if l == nil {
		l = new(List)
	}
	l.locks = append(l.locks, lock)
	l.bytes = bytes
	return l
}

// Locks returns the locks, which the caller must not modify.
func (l *List) Locks() []Lock {
	if l == nil {
		return nil
	}
	return l.locks
}

// Bytes returns the combined length of the names and owners.
func (l *List) Bytes() int {
	if l == nil {
		return 0
	}
	return l.bytes
}

// Key is the context key of the innermost [Scope].
type Key struct{}

// A Scope is the context of the work under a lock.
type Scope interface {
	// Enclosing returns the lock, and a context in which to look for the locks around it.
	Enclosing() (Lock, context.Context)
}

// With returns a context for work that runs under lock.
func With(ctx context.Context, lock Lock) context.Context { return &scope{ctx, lock} }

type scope struct {
	context.Context
	lock Lock
}

func (s *scope) Enclosing() (Lock, context.Context) { return s.lock, s.Context }

func (s *scope) Value(key any) any {
	if key == (Key{}) {
		return s
	}
	return s.Context.Value(key)
}

// Of returns the locks that enclose ctx, or nil if there are none.
func Of(ctx context.Context) (list *List) {
	for range MaxLocks {
		s, ok := ctx.Value(Key{}).(Scope)
		if !ok {
			break
		}
		var lock Lock
		lock, ctx = s.Enclosing()
		list = list.Append(lock)
	}
	return list
}
