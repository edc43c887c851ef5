//go:build !failpoint

package failpoint

// On always returns false in this build.
func On(Break) bool { return false }

// TermParity is empty in this build.
type TermParity struct{}

func (TermParity) Note(uint64) {}

func (TermParity) Odd() bool { return false }
