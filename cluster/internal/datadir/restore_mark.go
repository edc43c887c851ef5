package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/semanode/sema/cluster/internal/member"
	"github.com/semanode/sema/internal/network/nodesocket"
)

// restoreMark is a file that marks a directory into which a backup is being restored, and is locked while that goes
// on. A restore makes this file first, then everything else, the founding record last, and then removes the mark.
//
// A node and a restore that begin at the same time always notice each other: the node claims the directory before it
// looks for the mark, and the restore makes the mark before it looks for a claim.
const restoreMark = "restoring"

// restoreLock is a restore's lock on its directory. As long as it is held, everything in the directory was made by
// this restore, except perhaps for a founding record of a node that was started there.
type restoreLock struct {
	dir            string
	file           *os.File
	madeDirectory  bool               // this restore has made the directory
	ownIncarnation member.Incarnation // the incarnation in the founding record that this restore wrote, if it has
	markRemoved    bool               // the mark was removed, so a node may use the directory by now
}

// lockForRestore locks a directory that is empty or does not exist. It removes what is left of a restore that was
// killed.
func lockForRestore(dir string) (l *restoreLock, err error) {
	if err := checkEmptyForRestore(dir); err != nil { // before anything is made in it
		return nil, err
	}
	l = &restoreLock{dir: dir, madeDirectory: !exists(dir)}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	found, err := l.lockMark()
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, l.removeMark())
		}
	}()
	if err := errors.Join(l.file.Sync(), syncDirectory(dir)); err != nil {
		return nil, err
	}
	if found && !exists(filepath.Join(dir, FoundingFile)) {
		if err := l.clear(); err != nil {
			return nil, err
		}
	}
	return l, checkHoldsOnly(dir, restoreMark)
}

// lockMark makes the mark, or finds the one of a restore that was killed, and locks it.
func (l *restoreLock) lockMark() (found bool, err error) {
	path := filepath.Join(l.dir, restoreMark)
	if l.file, err = os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_RDWR, 0o600); errors.Is(err, fs.ErrExist) {
		found = true
		l.file, err = os.OpenFile(path, os.O_RDWR, 0)
	}
	if err != nil {
		return false, err
	}
	if lockFile(l.file) != nil || !isSameFile(l.file, path) { // the other restore may have ended, and removed the file that was just opened
		return false, errors.Join(fmt.Errorf("another backup is being restored into %s", l.dir), l.file.Close())
	}
	return found, nil
}

// release ends the restore. From now on the directory belongs to its node.
func (l *restoreLock) release() error {
	if err := os.Remove(filepath.Join(l.dir, restoreMark)); err != nil {
		return err
	}
	l.markRemoved = true
	return errors.Join(syncDirectory(l.dir), l.file.Close())
}

// abandon removes what the restore has made, and nothing else.
func (l *restoreLock) abandon() error {
	if l.markRemoved {
		return nil
	}
	var errs []error
	if f, err := ReadFounding(l.dir); err == nil && l.ownIncarnation != (member.Incarnation{}) && f.Incarnation == l.ownIncarnation {
		errs = append(errs, os.Remove(filepath.Join(l.dir, FoundingFile)))
	}
	return errors.Join(append(errs, l.clear(), l.removeMark())...)
}

// clear removes everything that a restore has written, except for the mark and the founding record.
func (l *restoreLock) clear() error {
	var errs []error
	for _, name := range []string{boltFile, walDir, snapshotDir} {
		errs = append(errs, os.RemoveAll(filepath.Join(l.dir, name)))
	}
	entries, err := os.ReadDir(l.dir)
	for _, entry := range entries {
		if strings.HasPrefix(entry.Name(), FoundingFile+".") { // a founding record that was not published
			errs = append(errs, os.Remove(filepath.Join(l.dir, entry.Name())))
		}
	}
	return errors.Join(append(errs, err)...)
}

// removeMark removes the mark, and also the directory if this restore has made it.
func (l *restoreLock) removeMark() error {
	err := errors.Join(os.Remove(filepath.Join(l.dir, restoreMark)), syncDirectory(l.dir), l.file.Close())
	if l.madeDirectory {
		_ = os.Remove(l.dir) // fails if somebody has put something into it
	}
	return err
}

// checkEmptyForRestore refuses a directory that is not empty, unless all in it is left over from a restore that was
// killed.
func checkEmptyForRestore(dir string) error {
	if exists(filepath.Join(dir, restoreMark)) && !exists(filepath.Join(dir, FoundingFile)) {
		return nil
	}
	err := checkHoldsOnly(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// checkHoldsOnly refuses a directory that has anything but these files, the lost+found of a file system, and the socket
// of a node that was killed.
func checkHoldsOnly(dir string, files ...string) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	known := " lost+found " + nodesocket.Name + " " + strings.Join(files, " ") + " "
	for _, e := range entries {
		if name := e.Name(); !strings.Contains(known, " "+name+" ") {
			return fmt.Errorf("data directory %s is not empty (it contains %s): restore into an empty directory", dir, name)
		}
	}
	return nil
}

// endRestore is called by the node that has claimed the directory. It refuses a directory into which a backup is
// being restored, or was restored only in part. If the restore was complete, or the node has run since, the mark is
// only a leftover, and is removed.
func endRestore(dir string, founding Founding) (err error) {
	path := filepath.Join(dir, restoreMark)
	mark, err := os.OpenFile(path, os.O_RDWR, 0)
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
	case !founding.Bootstrapped:
		return brokenRestore(dir)
	case !isSameFile(mark, path):
		return nil // the restore has just ended and removed the mark
	}
	return errors.Join(os.Remove(path), syncDirectory(dir))
}

func brokenRestore(dir string) error {
	return fmt.Errorf("a backup is being restored into data directory %s, or the restore was interrupted: let it finish, or empty the directory and restore again, then start the node", dir)
}

// isSameFile reports whether the open file is still the one at path.
func isSameFile(f *os.File, path string) bool {
	is, err := f.Stat()
	if err != nil {
		return false
	}
	at, err := os.Stat(path)
	return err == nil && os.SameFile(is, at)
}
