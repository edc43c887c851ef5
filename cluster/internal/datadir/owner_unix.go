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

// explainPermission extends a permission error with the owner of the directory or file, if that is
// another user. This is common when a directory is mounted into a container, where the host's users are
// not visible.
func explainPermission(dir string, err error) error {
	if !errors.Is(err, fs.ErrPermission) {
		return err
	}
	self := os.Geteuid()
	path := dir
	if at, ok := errors.AsType[*fs.PathError](err); ok {
		path = at.Path
	}
	for ; ; path = filepath.Dir(path) { // find the nearest existing path that another user owns
		info, statErr := os.Stat(path)
		if statErr == nil && int(info.Sys().(*syscall.Stat_t).Uid) != self {
			owner := info.Sys().(*syscall.Stat_t).Uid
			fix := fmt.Sprintf(`run "chown -R %d" on %s, or on the directory mounted there`, self, dir)
			if owner != 0 {
				fix += fmt.Sprintf(", or run the node as user %d", owner)
			}
			return fmt.Errorf("%w: %s belongs to user %d, but this process runs as user %d: %s", err, path, owner, self, fix)
		}
		existsOutside := statErr == nil && !strings.HasPrefix(path, filepath.Clean(dir)+"/")
		if existsOutside || path == filepath.Dir(path) {
			return err
		}
	}
}
