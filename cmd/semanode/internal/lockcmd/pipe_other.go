//go:build !unix

package lockcmd

import "os"

// readerGone returns false: on this system, only the next write detects a closed pipe.
func readerGone(*os.File) bool { return false }
