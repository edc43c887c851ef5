//go:build unix

package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

// explainPermission adds to an error whose the directory is, or a file in it, if that is why this process may not use
// it. It happens to those who mount a directory into a container, where nobody sees the users of the host.
func explainPermission(dir string, err error) error {
	if !errors.Is(err, fs.ErrPermission) {
		return err
	}
	self, path := os.Geteuid(), dir
	if at := (*fs.PathError)(nil); errors.As(err, &at) {
		path = at.Path
	}
	for ; ; path = filepath.Dir(path) { // up to what is there and somebody else's
		info, statErr := os.Stat(path)
		if statErr == nil && int(info.Sys().(*syscall.Stat_t).Uid) != self {
			owner := info.Sys().(*syscall.Stat_t).Uid
			mend := fmt.Sprintf(`run "chown -R %d" on %s, or on the directory mounted there`, self, dir)
			if owner != 0 {
				mend += fmt.Sprintf(", or run the node as user %d", owner)
			}
			return fmt.Errorf("%w: %s belongs to user %d, but this process runs as user %d: %s", err, path, owner, self, mend)
		}
		if statErr == nil && !strings.HasPrefix(path, filepath.Clean(dir)+"/") || path == filepath.Dir(path) {
			return err
		}
	}
}
