//go:build unix

package settings

import (
	"errors"
	"io/fs"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// OwnsFile reports whether a file belongs to the current user.
func OwnsFile(info fs.FileInfo) bool {
	stat, ok := info.Sys().(*syscall.Stat_t)
	return ok && int(stat.Uid) == os.Geteuid()
}

// InheritAccess gives file the owner and group of the file that it replaces, and returns mode with that group's
// permissions added. An error means that some users lose access; the returned mode is still safe to use.
func InheritAccess(file *os.File, old fs.FileInfo, mode fs.FileMode) (fs.FileMode, error) {
	stat := old.Sys().(*syscall.Stat_t)
	err := file.Chown(-1, int(stat.Gid)) // separately, because only root can change the owner
	if err == nil {
		mode |= old.Mode() & 0o060
		err = file.Chown(int(stat.Uid), -1)
	}
	switch {
	case mode&0o004 != 0: // every user can read it
		return mode, nil
	case err == nil && old.Mode()&0o004 != 0:
		err = errors.New("it is no longer readable by all users")
	}
	return mode, err
}

// onReadOnlyDisk reports whether path is on a read-only file system.
func onReadOnlyDisk(path string) bool { return errors.Is(unix.Access(path, unix.W_OK), unix.EROFS) }
