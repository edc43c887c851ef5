package datadir

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/semanode/sema/internal/testutil"
)

// directoryOperations are the operations that check a data directory.
var directoryOperations = map[string]func(Options) error{
	"start": func(o Options) error {
		if _, err := Claim(o.Dir, Owner{NodeID: o.Record.NodeID}); err != nil {
			return err
		}
		disk, err := Open(o)
		if err != nil {
			return err
		}
		return disk.Close()
	},
	"backup":  func(o Options) error { return Backup(context.Background(), o.Dir, io.Discard, nil) },
	"convert": func(o Options) error { return Convert(context.Background(), o.Dir, WAL, nil) },
}

// checkedPaths are patterns for everything that these operations must read.
var checkedPaths = []string{RecordFile, boltFile, "wal", "wal/*.wal",
	"snapshots", "snapshots/*", "snapshots/*/meta.json", "snapshots/*/state.bin"}

// withoutCapabilities runs operation on a thread to which file permissions apply, even for root.
func withoutCapabilities(t *testing.T, operation func(Options) error, o Options) error {
	t.Helper()
	var dropErr error
	result := make(chan error)
	go func() {
		runtime.LockOSThread() // never unlocked, so that the thread exits with the goroutine
		var none [2]unix.CapUserData
		dropErr = unix.Capset(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &none[0])
		result <- operation(o)
	}()
	err := <-result
	testutil.Must(t, dropErr)
	return err
}

func onlyMatch(t *testing.T, dir, pattern string) string {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(dir, pattern))
	if err != nil || len(paths) != 1 {
		t.Fatalf("%s matches %v, %v", pattern, paths, err)
	}
	return paths[0]
}

func TestInaccessibleFileIsNotDamage(t *testing.T) {
	t.Parallel()
	o := bootstrappedDirectory(t)
	for _, pattern := range checkedPaths {
		path := onlyMatch(t, o.Dir, pattern)
		testutil.Must(t, os.Chmod(path, 0))
		for name, operation := range directoryOperations {
			err := withoutCapabilities(t, operation, o)
			if !errors.Is(err, fs.ErrPermission) || blamesData.MatchString(err.Error()) {
				t.Errorf("%s without access to %s: got %v, want only a permission error", name, pattern, err)
			}
		}
		testutil.Must(t, os.Chmod(path, 0o700))
	}
	testutil.Must(t, withoutCapabilities(t, directoryOperations["start"], o))
}

func TestStartExplainsWrongOwner(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Skip("changing a file's owner requires root")
	}
	o := bootstrappedDirectory(t)
	for _, pattern := range checkedPaths {
		path := onlyMatch(t, o.Dir, pattern)
		testutil.Must(t, os.Chmod(path, 0o700))
		testutil.Must(t, os.Chown(path, 1000, -1))
		err := withoutCapabilities(t, directoryOperations["start"], o)
		if err == nil || !strings.Contains(err.Error(), path+" belongs to user 1000") {
			t.Errorf("%s: got %v, want its owner", pattern, err)
		}
		testutil.Must(t, os.Chown(path, 0, -1))
	}
}

// The test raises the limit by one descriptor at a time. It is not parallel, because the limit applies to the process.
func TestLackOfDescriptorsIsNotDamage(t *testing.T) {
	o := bootstrappedDirectory(t)
	var original syscall.Rlimit
	testutil.Must(t, syscall.Getrlimit(syscall.RLIMIT_NOFILE, &original))
	for name, operation := range directoryOperations {
		for limit := uint64(0); ; limit++ {
			testutil.Must(t, syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Cur: limit, Max: original.Max}))
			err := operation(o)
			testutil.Must(t, syscall.Setrlimit(syscall.RLIMIT_NOFILE, &original))
			if err == nil {
				break
			}
			if !strings.Contains(err.Error(), syscall.EMFILE.Error()) || blamesData.MatchString(err.Error()) {
				t.Fatalf("%s with %d descriptors: got %v, want only the lack of descriptors", name, limit, err)
			}
		}
	}
}
