//go:build !unix

package daemon

// openFileLimit reports that the limit is unknown on this system.
func openFileLimit() (limit uint64, known bool) { return 0, false }
