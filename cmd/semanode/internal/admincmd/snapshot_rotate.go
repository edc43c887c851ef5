package admincmd

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/semanode/sema/internal/lib/system/osfile"
)

// rotateBackups frees path for a new backup. It renames path to path.1, path.1 to path.2 and so on, and deletes the
// backups that would get a number above keep. It stops at the first missing file, so the next call fills the gap that
// an interrupted one left, and an unrelated file such as path.2026 is safe.
func rotateBackups(path string, keep int) error {
	count, err := countBackups(path)
	if err != nil {
		return err
	}
	for i := count - 1; i >= 0; i-- {
		if i >= keep {
			err = os.Remove(numberedBackup(path, i))
		} else {
			err = osfile.Rename(numberedBackup(path, i), numberedBackup(path, i+1))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// countBackups returns how many of path, path.1, path.2 and so on exist without a gap.
func countBackups(path string) (int, error) {
	for count := 0; ; count++ {
		name := numberedBackup(path, count)
		info, err := os.Lstat(name)
		switch {
		case errors.Is(err, fs.ErrNotExist):
			return count, nil
		case err != nil:
			return 0, err
		case !info.Mode().IsRegular():
			return 0, fmt.Errorf("%s is not a regular file: move it, or choose another name", name)
		}
	}
}

func numberedBackup(path string, number int) string {
	if number == 0 {
		return path
	}
	return fmt.Sprintf("%s.%d", path, number)
}
