//go:build !windows

package osfile

import (
	"errors"
	"io/fs"
	"os"
)

// SyncDir syncs a directory, which makes the creation, renaming and removal of its files durable.
func SyncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// OpenRemovable opens a file that can be removed while it is open. flag is O_RDONLY or O_RDWR, with both or neither
// of O_CREATE and O_EXCL.
func OpenRemovable(path string, flag int, perm fs.FileMode) (*os.File, error) {
	return os.OpenFile(path, flag, perm)
}

// Rename renames a file, and replaces the target if it exists.
func Rename(from, to string) error { return os.Rename(from, to) }

// Remove removes a file.
func Remove(path string) error { return os.Remove(path) }

// RemoveAll removes a file, or a directory with its contents. It succeeds if the path does not exist.
func RemoveAll(path string) error { return os.RemoveAll(path) }

// CheckName returns an error if the last element of path cannot be the name of a regular file.
func CheckName(string) error { return nil }
