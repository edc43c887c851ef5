package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/semanode/sema/internal/lib/system/osfile"
	"github.com/semanode/sema/internal/lib/system/workdir"
	"github.com/semanode/sema/internal/lib/text/shellquote"
)

// MissingMark is the empty marker file that a node leaves at the path of its data directory if the data disappears
// while it runs. Without it, a restart would find an empty directory and bootstrap a new cluster, which would grant
// locks that are still held. The marker does not block joining or restoring, and [Open] removes it.
const MissingMark = "data-missing"

// ErrMissing reports that the data of a running node has disappeared.
var ErrMissing = errors.New("the data directory was deleted or moved while the node was running")

// IsMissing reports whether node.json has disappeared from a directory that was claimed. Other errors, such as a
// missing permission, do not show that any data is lost.
func IsMissing(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, RecordFile))
	return errors.Is(err, fs.ErrNotExist)
}

// MarkIfMissing durably creates the marker, and the directory if necessary, unless the directory has its data or a
// marker already. If it returns nil, no node can bootstrap a new cluster there.
func MarkIfMissing(dir string) error {
	if !IsMissing(dir) || hasMissingMark(dir) {
		return nil
	}
	if err := makeDirDurably(dir); err != nil {
		return err
	}
	file, err := os.OpenFile(filepath.Join(dir, MissingMark), os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(file.Sync(), file.Close(), osfile.SyncDir(dir))
}

// makeDirDurably is like [os.MkdirAll], but also syncs the parent of each directory that it creates.
func makeDirDurably(dir string) error {
	parent := filepath.Dir(dir)
	if exists(dir) || parent == dir {
		return nil
	}
	if err := makeDirDurably(parent); err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil { // unlike Mkdir, it succeeds if another node has just created dir
		return err
	}
	return osfile.SyncDir(parent)
}

func hasMissingMark(dir string) bool { return exists(filepath.Join(dir, MissingMark)) }

func removeMissingMark(dir string) error {
	if !hasMissingMark(dir) {
		return nil
	}
	return errors.Join(os.Remove(filepath.Join(dir, MissingMark)), osfile.SyncDir(dir))
}

// CheckNotMarked returns an error that matches [ErrMissing] if dir has the marker.
//
// Its advice moves the files and not their directory. That also works for a mount point, and it keeps the marker in
// place until the data is back.
func CheckNotMarked(dir string) error {
	if !hasMissingMark(dir) {
		return nil
	}
	dir = filepath.Clean(workdir.Absolute(dir))
	source := "OLD"
	explanation := ", where OLD is the directory that has the data now"
	if nested, found := findNestedData(dir); found {
		source = shellquote.Quote(nested)
		explanation = ""
	}
	return fmt.Errorf("%[1]w, and a new cluster in %[2]s would grant locks that are still held. Stop the node's service first. "+
		"To put the data back, run `mv %[3]s/* %[2]s/`%[4]s. "+
		"If the data is lost, remove this node (semanode remove) and start it with --join (Config.Join), or restore a backup. "+
		"To start afresh, stop all lock holders and run `rm -r %[2]s/*`",
		ErrMissing, shellquote.Quote(dir), source, explanation)
}

// findNestedData returns the subdirectory of dir that has a node.json. "mv data.old data" leaves the data there,
// because the marker's directory exists already.
func findNestedData(dir string) (path string, found bool) {
	entries, _ := os.ReadDir(dir) // the result only improves a message
	for _, entry := range entries {
		path = filepath.Join(dir, entry.Name())
		if exists(filepath.Join(path, RecordFile)) {
			return path, true
		}
	}
	return "", false
}
