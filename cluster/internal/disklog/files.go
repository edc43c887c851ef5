package disklog

import (
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft-wal/types"

	"github.com/semanode/sema/internal/lib/failpoint"
	"github.com/semanode/sema/internal/lib/system/osfile"
)

// slack is the maximum by which a file is longer than its segment's size limit. The extra space holds
// the append that crosses the limit, and the index after it.
const slack = 1 << 20

// makeZeros creates or replaces a file with zeros, and syncs it. It calls pause between two pieces.
func makeZeros(path string, length int64, pause func() error) error {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	for done := int64(0); err == nil && done < length; done += zerosPiece {
		piece := min(done+zerosPiece, length) - done
		if err = writeZeros(f, done, done+piece); err == nil {
			beginSync(f, done, piece)
			err = pause()
		}
	}
	if err == nil {
		if err = f.Sync(); err != nil {
			err = fmt.Errorf("%w: %w", errNotSynced, err)
		}
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return errors.Join(err, osfile.Remove(path)) // the disk may be full
	}
	return nil
}

// errNotSynced means that a sync has failed. The disk cannot be trusted after that, even if later
// syncs succeed.
var errNotSynced = errors.New("sync failed")

// zerosPiece is how many bytes makeZeros writes at once.
const zerosPiece = 256 << 10

func writeZeros(f *os.File, from, to int64) error {
	for from < to {
		n, err := f.WriteAt(zeros[:min(to-from, int64(len(zeros)))], from)
		if err != nil {
			return err
		}
		from += int64(n)
	}
	return nil
}

// files is the file system for raft-wal. prepare is called when a segment is half full.
type files struct{ prepare func() }

var _ types.VFS = files{}

func (files) ListDir(dir string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	var names []string
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names, err
}

// Create opens a segment that is new to raft-wal. The file already exists; see [table.CommitState].
// raft-wal also calls Create for a missing segment, which then fails.
func (fs files) Create(dir, name string, _ uint64) (types.WritableFile, error) {
	return fs.OpenWriter(dir, name)
}

func (files) Delete(dir, name string) error {
	if err := osfile.Remove(filepath.Join(dir, name)); err != nil {
		return err
	}
	return osfile.SyncDir(dir)
}

func (files) OpenReader(dir, name string) (types.ReadableFile, error) {
	return os.Open(filepath.Join(dir, name))
}

// file is a segment. Its length and name were synced when it was created, so that an append only
// has to sync its data.
type file struct {
	*os.File
	length  int64  // of the file; zeros follow the data
	prepare func() // called once, when the file is half full
}

func (fs files) OpenWriter(dir, name string) (types.WritableFile, error) {
	f, err := os.OpenFile(filepath.Join(dir, name), os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	info, err := f.Stat()
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return &file{File: f, length: info.Size(), prepare: fs.prepare}, nil
}

// WriteAt implements [io.WriterAt]. If an append is longer than the rest of the file, the file is
// extended first. So a file is never shorter than an append in it, even if that is torn.
func (f *file) WriteAt(p []byte, off int64) (int, error) {
	end := off + int64(len(p))
	if end > math.MaxUint32 { // raft-wal counts in 32 bits
		return 0, fmt.Errorf("%s would exceed 4 GiB", f.Name())
	}
	if end > f.length {
		longer := end + min(f.length, slack)
		if err := errors.Join(writeZeros(f.File, f.length, longer), f.File.Sync()); err != nil {
			return 0, err
		}
		f.length = longer
	}
	if f.prepare != nil && end > f.length/2 {
		f.prepare()
		f.prepare = nil
	}
	return f.File.WriteAt(p, off)
}

func (f *file) Sync() error {
	if failpoint.On(failpoint.UnsyncedLog) {
		return nil
	}
	return syncData(f.File)
}
