//go:build !unix

package settings

import "io/fs"

// ownFile returns false: on this system, the mode of a file says nothing about others.
func OwnsFile(fs.FileInfo) bool { return false }

// onReadOnlyDisk returns true for the same reason.
func onReadOnlyDisk(string) bool { return true }
