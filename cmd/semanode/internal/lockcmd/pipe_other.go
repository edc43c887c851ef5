//go:build !unix

package lockcmd

import "os"

// unread returns false: this system tells with the next write.
func unread(*os.File) bool { return false }
