//go:build !linux

package access

// hasWriter returns false, because only Linux can detect an open writer.
func hasWriter(string) bool { return false }
