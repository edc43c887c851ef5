//go:build !unix

package settings

import "io/fs"

// OwnsFile returns false: on this system, file modes do not describe other users' access.
func OwnsFile(fs.FileInfo) bool { return false }

// onReadOnlyDisk returns true for the same reason.
func onReadOnlyDisk(string) bool { return true }
