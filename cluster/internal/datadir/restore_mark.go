package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/semanode/sema/cluster/internal/member"
	"github.com/semanode/sema/internal/lib/system/osfile"
	"github.com/semanode/sema/internal/server/nodesocket"
)

// restoreMark is the marker file of a restore in progress, which keeps it locked. A restore creates the
// marker first and node.json last, and then removes the marker.
//
// A node and a restore that start at the same time always detect each other: the node claims the
// directory before it checks for the marker, and the restore creates the marker before it checks for a
// claim.
const restoreMark = "restoring"

// restoreLock is a restore's lock on its directory. While it is held, this restore created everything
// in the directory, except possibly the node.json of a node that was started there.
type restoreLock struct {
	dir              string
	file             *os.File
	createdDirectory bool               // this restore created the directory
	ownIncarnation   member.Incarnation // from the node.json that this restore wrote, if any
	markRemoved      bool               // a node may already be using the directory
}

// lockForRestore locks a directory that is empty or does not exist. It removes what is left of a restore that was
// killed.
func lockForRestore(dir string) (*restoreLock, error) {
	if err := checkEmptyForRestore(dir); err != nil { // before creating anything in it
		return nil, err
	}
	l := &restoreLock{dir: dir, createdDirectory: !exists(dir)}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	found, err := l.lockMark()
	if err != nil {
		return nil, err
	}
	if found && !exists(filepath.Join(dir, RecordFile)) {
		if err := l.clear(); err != nil {
			return nil, errors.Join(err, l.file.Close()) // the marker stays, so that the next restore tries again
		}
	}
	if err := checkContainsOnly(dir, restoreMark); err != nil {
		return nil, errors.Join(err, l.removeMark())
	}
	if err := l.syncMark(); err != nil {
		return nil, errors.Join(writeError(dir, err), l.removeMark())
	}
	return l, nil
}

// syncMark makes the marker durable, so that a power failure cannot leave an incomplete restore without it.
func (l *restoreLock) syncMark() error {
	if err := l.file.Sync(); err != nil {
		return err
	}
	return osfile.SyncDir(l.dir)
}

// lockMark creates the marker, or opens the one that a killed restore left, and locks it.
func (l *restoreLock) lockMark() (found bool, err error) {
	path := filepath.Join(l.dir, restoreMark)
	if l.file, err = osfile.OpenRemovable(path, os.O_CREATE|os.O_EXCL|os.O_RDWR, 0o600); errors.Is(err, fs.ErrExist) {
		found = true
		l.file, err = osfile.OpenRemovable(path, os.O_RDWR, 0)
	}
	if err != nil {
		return false, err
	}
	if lockFile(l.file) != nil || !isSameFile(l.file, path) { // the other restore may have just finished and removed the file
		return false, errors.Join(fmt.Errorf("another backup is being restored into %s", l.dir), l.file.Close())
	}
	return found, nil
}

// release ends the restore. From now on the directory belongs to its node.
//
// It does not sync the directory, because it could not undo the restore if that failed. All data is durable by now,
// and if a power failure brings the marker back, the node removes it.
func (l *restoreLock) release() error {
	if err := osfile.Remove(filepath.Join(l.dir, restoreMark)); err != nil {
		return err
	}
	l.markRemoved = true
	return l.file.Close()
}

// abandon removes what the restore created, and nothing else.
func (l *restoreLock) abandon() error {
	if l.markRemoved {
		return nil
	}
	if err := errors.Join(l.removeOwnRecord(), l.clear()); err != nil {
		return errors.Join(err, l.file.Close()) // the marker stays, so that the next restore removes the rest
	}
	return l.removeMark()
}

// removeOwnRecord removes node.json if this restore has written it.
func (l *restoreLock) removeOwnRecord() error {
	if l.ownIncarnation == (member.Incarnation{}) {
		return nil
	}
	if f, err := ReadRecord(l.dir); err != nil || f.Incarnation != l.ownIncarnation {
		return nil
	}
	return osfile.Remove(filepath.Join(l.dir, RecordFile))
}

// clear removes everything that a restore wrote, except for the marker and node.json.
func (l *restoreLock) clear() error {
	var errs []error
	for _, name := range []string{boltFile, walDir, snapshotDir} {
		errs = append(errs, osfile.RemoveAll(filepath.Join(l.dir, name)))
	}
	entries, err := os.ReadDir(l.dir)
	for _, entry := range entries {
		if strings.HasPrefix(entry.Name(), RecordFile+".") { // a temporary file of publish
			errs = append(errs, osfile.Remove(filepath.Join(l.dir, entry.Name())))
		}
	}
	return errors.Join(append(errs, err)...)
}

// removeMark removes the marker, and the directory if this restore created it.
func (l *restoreLock) removeMark() error {
	err := errors.Join(osfile.Remove(filepath.Join(l.dir, restoreMark)), osfile.SyncDir(l.dir), l.file.Close())
	if l.createdDirectory {
		_ = os.Remove(l.dir) // fails if the directory is not empty
	}
	if err != nil {
		return fmt.Errorf("cleanup after the failed restore: %w", err)
	}
	return nil
}

// checkEmptyForRestore refuses a directory that is not empty, unless all in it is left over from a restore that was
// killed.
func checkEmptyForRestore(dir string) error {
	if exists(filepath.Join(dir, restoreMark)) && !exists(filepath.Join(dir, RecordFile)) {
		return nil
	}
	err := checkContainsOnly(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// checkContainsOnly returns an error if a directory contains anything but the given files, lost+found,
// the socket of a killed node, and the marker of missing data.
func checkContainsOnly(dir string, files ...string) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	known := append([]string{"lost+found", nodesocket.Name, MissingMark}, files...)
	for _, e := range entries {
		if name := e.Name(); !slices.Contains(known, name) {
			return fmt.Errorf("data directory %s is not empty (it contains %s): restore into an empty directory", dir, name)
		}
	}
	return nil
}

// endRestore is called by the node that has claimed the directory. It returns an error if a restore is
// in progress or was interrupted. If the restore completed, or the node has run since, it removes the
// leftover marker.
func endRestore(dir string, record BootstrapRecord) (err error) {
	path := filepath.Join(dir, restoreMark)
	mark, err := osfile.OpenRemovable(path, os.O_RDWR, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, mark.Close()) }()
	switch {
	case lockFile(mark) != nil:
		return fmt.Errorf("a backup is being restored into data directory %s: start the node after the restore has finished", dir)
	case !record.Bootstrapped:
		return incompleteRestoreError(dir)
	case !isSameFile(mark, path):
		return nil // the restore has just ended and removed the mark
	}
	return errors.Join(osfile.Remove(path), osfile.SyncDir(dir))
}

func incompleteRestoreError(dir string) error {
	return fmt.Errorf("a backup is being restored into data directory %s, or the restore was interrupted: "+
		"let it finish, or empty the directory and restore again, then start the node", dir)
}

func isSameFile(f *os.File, path string) bool {
	is, err := f.Stat()
	if err != nil {
		return false
	}
	at, err := os.Stat(path)
	return err == nil && os.SameFile(is, at)
}
