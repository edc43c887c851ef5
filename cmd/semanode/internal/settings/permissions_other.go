//go:build !unix

package settings

import (
	"io/fs"
	"os"
)

// OwnsFile returns false: on this system, file modes do not describe other users' access.
func OwnsFile(fs.FileInfo) bool { return false }

// InheritAccess returns mode for the same reason.
func InheritAccess(_ *os.File, _ fs.FileInfo, mode fs.FileMode) (fs.FileMode, error) {
	return mode, nil
}

// onReadOnlyDisk returns true for the same reason.
func onReadOnlyDisk(string) bool { return true }
