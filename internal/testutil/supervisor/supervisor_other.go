//go:build !unix

package supervisor

// Isolate does nothing, because Ctrl-C reaches every process of a Windows console.
func Isolate() {}
