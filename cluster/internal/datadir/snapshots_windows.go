package datadir

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/windows"

	"github.com/semanode/sema/internal/lib/system/osfile"
)

// snapshotState is the file with the content of a snapshot.
const snapshotState = "state.bin"

// syncNewSnapshot syncs the directory in which raft has renamed a complete snapshot. Raft omits that on Windows, so a
// power failure could undo the rename after the log was truncated.
func syncNewSnapshot(dir string) error { return osfile.SyncDir(dir) }

// removeSnapshot removes a snapshot. It leaves one that is open, because a follower is still receiving it, to a
// later call.
func removeSnapshot(path string) error {
	err := os.Remove(filepath.Join(path, snapshotState)) // first, because a snapshot without metadata is not listed
	if errors.Is(err, windows.ERROR_SHARING_VIOLATION) {
		return nil
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return osfile.RemoveAll(path)
}
