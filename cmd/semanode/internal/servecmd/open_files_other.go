//go:build !unix

package servecmd

// openFileLimit reports that the limit is unknown on this system.
func openFileLimit() (most uint64, known bool) { return 0, false }
