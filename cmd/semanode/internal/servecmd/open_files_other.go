//go:build !unix

package servecmd

// openFileLimit returns false: the limit is not known on this system.
func openFileLimit() (most uint64, known bool) { return 0, false }
