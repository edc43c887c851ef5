package datadir

import (
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"
)

// dateLayouts are the dates that have the form of a snapshot's name. They are likely names for a directory of backups.
// No snapshot has such a name, because its time would be within ten seconds of the Unix epoch.
var dateLayouts = []string{"2006-1-2", "2-1-2006", "1-2-2006"}

// snapshotNames returns the names of raft's finished and unfinished snapshots in dir, the newest first. Everything
// else in dir is foreign, such as an operator's backup, and must be neither used nor changed.
func snapshotNames(dir string) (finished, unfinished []string, err error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, nil, err
	}
	for _, entry := range entries {
		switch name := entry.Name(); {
		case !isSnapshot(entry):
		case strings.HasSuffix(name, unfinishedSuffix):
			unfinished = append(unfinished, name)
		default:
			finished = append(finished, name)
		}
	}
	slices.SortFunc(finished, func(a, b string) int {
		return slices.Compare(snapshotNumbers(b), snapshotNumbers(a))
	})
	return finished, unfinished, nil
}

// isSnapshot reports whether entry is a directory with a name that raft generates.
func isSnapshot(entry fs.DirEntry) bool {
	id := strings.TrimSuffix(entry.Name(), unfinishedSuffix)
	numbers := snapshotNumbers(id)
	generated := fmt.Sprintf("%d-%d-%d", numbers[0], numbers[1], numbers[2])
	return entry.IsDir() && id == generated && !isDate(id)
}

// snapshotNumbers returns the term, the index and the time in milliseconds from the name of a snapshot.
func snapshotNumbers(name string) []uint64 {
	numbers := make([]uint64, 3)
	_, _ = fmt.Sscanf(name, "%d-%d-%d", &numbers[0], &numbers[1], &numbers[2]) // isSnapshot rejects malformed names
	return numbers
}

func isDate(name string) bool {
	return slices.ContainsFunc(dateLayouts, func(layout string) bool {
		_, err := time.Parse(layout, name)
		return err == nil
	})
}
