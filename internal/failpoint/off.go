//go:build !failpoint

package failpoint

// On always returns false in this build.
func On(Break) bool { return false }

// TermParity is empty in this build.
type TermParity struct{}

// Note does nothing.
func (TermParity) Note(uint64) {}

// Odd reports false.
func (TermParity) Odd() bool { return false }
