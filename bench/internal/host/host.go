// Package host describes the machine on which a benchmark ran.
package host

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"time"
)

// Facts describes a machine for the report.
type Facts struct {
	CPU        string `json:"cpu"`
	Cores      int    `json:"cores"`
	MemoryGB   int    `json:"memoryGB"` // 0 if unknown
	Kernel     string `json:"kernel"`
	FileSystem string `json:"fileSystem"` // of the data directory
	Go         string `json:"go"`
}

// Volatile reports whether the data was on an in-memory file system, where a sync is free.
func (f Facts) Volatile() bool { return f.FileSystem == "tmpfs" || f.FileSystem == "ramfs" }

const unknown = "unknown"

// Describe returns the facts about this machine and the file system of dir. Values that it cannot
// determine are "unknown".
func Describe(dir string) Facts {
	f := Facts{CPU: unknown, Cores: runtime.NumCPU(), Kernel: runtime.GOOS, FileSystem: unknown,
		Go: runtime.Version() + " " + runtime.GOARCH}
	describe(&f, dir)
	return f
}

// Sync is the latency of writing and syncing 4 kB.
type Sync struct {
	P50, P99 time.Duration
}

// MeasureSync repeatedly overwrites the same blocks, like a preallocated log.
const (
	syncs     = 500
	syncBytes = 4096
	syncFile  = 64 // file size, in units of syncBytes
)

// MeasureSync measures [Sync] with a temporary file in dir.
func MeasureSync(dir string) (_ Sync, err error) {
	f, err := os.Create(filepath.Join(dir, "sync"))
	if err != nil {
		return Sync{}, err
	}
	defer func() { err = errors.Join(err, f.Close(), os.Remove(f.Name())) }()
	if _, err := f.Write(make([]byte, syncFile*syncBytes)); err != nil {
		return Sync{}, err
	}
	if err := f.Sync(); err != nil {
		return Sync{}, err
	}
	page := make([]byte, syncBytes)
	took := make([]time.Duration, syncs)
	for i := range took {
		page[0] = byte(i)
		began := time.Now()
		if _, err := f.WriteAt(page, int64(i%syncFile)*syncBytes); err != nil {
			return Sync{}, err
		}
		if err := syncData(f); err != nil {
			return Sync{}, fmt.Errorf("sync %s: %w", f.Name(), err)
		}
		took[i] = time.Since(began)
	}
	slices.Sort(took)
	return Sync{P50: took[syncs/2], P99: took[syncs*99/100]}, nil
}
