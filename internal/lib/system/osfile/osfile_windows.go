package osfile

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/windows"
)

// SyncDir syncs a directory, which makes the creation, renaming and removal of its files durable. It does nothing on a
// file system that cannot sync directories, such as some network shares.
func SyncDir(dir string) error {
	// For a directory, this is the right to add a file. Windows requires it for a flush; see [MS-SMB2], section 3.3.5.11.
	const addFile = windows.FILE_WRITE_DATA
	d, err := open(dir, addFile, windows.OPEN_EXISTING, windows.FILE_FLAG_BACKUP_SEMANTICS)
	if errors.Is(err, fs.ErrPermission) {
		// The right to add a subdirectory is also enough. It is the only one that users have in C:\.
		const addSubdirectory = windows.FILE_APPEND_DATA
		d, err = open(dir, addSubdirectory, windows.OPEN_EXISTING, windows.FILE_FLAG_BACKUP_SEMANTICS)
	}
	if err != nil {
		return err
	}
	err = d.Sync()
	if isUnsupported(err) {
		err = nil
	}
	return errors.Join(err, d.Close())
}

// isUnsupported reports whether a file system's driver has rejected an operation that it does not implement.
func isUnsupported(err error) bool {
	return errors.Is(err, errors.ErrUnsupported) || errors.Is(err, windows.ERROR_INVALID_FUNCTION) ||
		errors.Is(err, windows.ERROR_INVALID_PARAMETER)
}

// OpenRemovable opens a file that can be removed while it is open. flag is O_RDONLY or O_RDWR, with both or neither
// of O_CREATE and O_EXCL. A new file inherits the access rights of its directory.
func OpenRemovable(path string, flag int, _ fs.FileMode) (*os.File, error) {
	const readWrite = windows.GENERIC_READ | windows.GENERIC_WRITE
	switch flag {
	case os.O_RDONLY:
		return open(path, windows.GENERIC_READ, windows.OPEN_EXISTING, windows.FILE_ATTRIBUTE_NORMAL)
	case os.O_RDWR:
		return open(path, readWrite, windows.OPEN_EXISTING, windows.FILE_ATTRIBUTE_NORMAL)
	case os.O_RDONLY | os.O_CREATE | os.O_EXCL, os.O_RDWR | os.O_CREATE | os.O_EXCL:
		return open(path, readWrite, windows.CREATE_NEW, windows.FILE_ATTRIBUTE_NORMAL)
	}
	return nil, &fs.PathError{Op: "open", Path: path, Err: fs.ErrInvalid}
}

// open calls CreateFile. Unlike package os, it lets other handles remove the file.
func open(path string, access, disposition, attributes uint32) (*os.File, error) {
	name, err := windows.UTF16PtrFromString(path)
	if err != nil {
		return nil, &fs.PathError{Op: "open", Path: path, Err: err}
	}
	const shareAll = windows.FILE_SHARE_READ | windows.FILE_SHARE_WRITE | windows.FILE_SHARE_DELETE
	handle, err := windows.CreateFile(name, access, shareAll, nil, disposition, attributes, 0)
	if err != nil {
		return nil, &fs.PathError{Op: "open", Path: path, Err: err}
	}
	return os.NewFile(uintptr(handle), path), nil
}

// Rename renames a file, and replaces the target if it exists. It waits briefly while either file is open.
func Rename(from, to string) error {
	return retryWhileOpen(func() error { return os.Rename(from, to) })
}

// Remove removes a file. It waits briefly while the file is open.
func Remove(path string) error {
	return retryWhileOpen(func() error { return os.Remove(path) })
}

// RemoveAll removes a file, or a directory with its contents. It succeeds if the path does not exist, and waits briefly
// while a file is open.
func RemoveAll(path string) error {
	return retryWhileOpen(func() error {
		err := os.RemoveAll(path)
		if isUnsupported(err) { // it requests POSIX semantics, and does not recognize every rejection, such as Wine's
			return removeOneByOne(path)
		}
		return err
	})
}

// removeOneByOne removes a tree with [os.Remove]. It does not follow links.
func removeOneByOne(root string) error {
	var paths []string
	err := filepath.WalkDir(root, func(path string, _ fs.DirEntry, err error) error {
		paths = append(paths, path)
		return err
	})
	if err != nil {
		return err
	}
	for _, path := range slices.Backward(paths) { // a directory's contents before the directory
		if err := os.Remove(path); err != nil {
			return err
		}
	}
	return nil
}

// Virus scanners and search indexers open a file for a moment after it was written.
const (
	retries       = 100
	retryInterval = 20 * time.Millisecond
)

func retryWhileOpen(change func() error) error {
	err := change()
	for range retries {
		if !mayBeOpen(err) {
			break
		}
		time.Sleep(retryInterval)
		err = change()
	}
	return err
}

// mayBeOpen reports whether an open handle can have caused err. Windows reports an open target of a rename as a
// missing permission.
func mayBeOpen(err error) bool {
	return errors.Is(err, windows.ERROR_SHARING_VIOLATION) || errors.Is(err, windows.ERROR_ACCESS_DENIED)
}

// CheckName returns an error if the last element of path cannot be the name of a regular file. Windows does not reject
// all such names itself: a colon selects a hidden stream of another file, and NUL is a device.
func CheckName(path string) error {
	name := filepath.Base(path)
	if at := strings.IndexAny(name, `<>:"|?*`); at >= 0 {
		return fmt.Errorf("cannot create %s: Windows does not allow %q in a file name; choose another name", path, name[at])
	}
	if !filepath.IsLocal(name) {
		return fmt.Errorf("cannot create %s: Windows reserves the name %s; choose another name", path, name)
	}
	return nil
}
