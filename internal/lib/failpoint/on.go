//go:build failpoint

package failpoint

import "sync/atomic"

var current atomic.Int32

// Set activates one failpoint for the whole process, and deactivates the previous one.
func Set(b Break) { current.Store(int32(b)) }

// On reports whether a failpoint is active.
func On(b Break) bool { return Break(current.Load()) == b }

// TermParity tracks whether a state machine's latest term is odd.
type TermParity struct{ term uint64 }

// Note is called with the term of each entry.
func (l *TermParity) Note(term uint64) { l.term = term }

// Odd reports whether the latest term is odd.
func (l *TermParity) Odd() bool { return l.term%2 == 1 }
