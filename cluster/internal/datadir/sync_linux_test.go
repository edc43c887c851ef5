package datadir

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"unsafe"

	"github.com/hashicorp/raft"
	"golang.org/x/sys/unix"

	"github.com/semanode/sema/internal/lib/system/osfile"
	"github.com/semanode/sema/internal/testutil"
)

// failSyncs makes fsync and fdatasync return EIO for the rest of the calling test's goroutine. It installs a seccomp
// filter, which needs no privilege, on a thread that exits with the goroutine.
func failSyncs(t *testing.T) {
	filterSyncs(t, unix.SECCOMP_RET_ERRNO|uint32(unix.EIO), 0)
}

// filterSyncs installs a seccomp filter with the given action for syncs, and returns the result of seccomp(2).
func filterSyncs(t *testing.T, action uint32, flags uintptr) uintptr {
	runtime.LockOSThread()
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}, // the number of the system call
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: unix.SYS_FSYNC, Jt: 2},
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: unix.SYS_FDATASYNC, Jt: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW},
		{Code: unix.BPF_RET | unix.BPF_K, K: action},
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	testutil.Must(t, unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0))
	result, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, flags, uintptr(unsafe.Pointer(&program)))
	if errno != 0 {
		t.Skipf("this system does not support seccomp filters: %v", errno)
	}
	return result
}

// A write that succeeds although every sync fails has not waited for the disk. Unlike the power-cut tests, this one
// needs neither root nor FUSE.
func TestWritesWaitForSync(t *testing.T) {
	testutil.Slow(t)
	open := func(store LogStore) *Disk {
		dir := t.TempDir()
		bolt, err := openBolt(dir, false)
		testutil.Must(t, err)
		log, closeLog, err := openLog(Options{Dir: dir, Record: BootstrapRecord{LogStore: store}, SegmentSize: 256 << 10,
			Logger: nullLogger}, bolt, 0)
		testutil.Must(t, err)
		t.Cleanup(func() { testutil.Must(t, closeLog()) })
		return &Disk{LogStore: log, StableStore: bolt}
	}
	wal := open(WAL)
	bolt := open(BoltDB)
	dir := t.TempDir()
	for name, write := range map[string]func(n uint64) error{
		"wal":       func(n uint64) error { return wal.StoreLog(&raft.Log{Index: n, Term: 1}) },
		"boltdb":    func(n uint64) error { return bolt.StoreLog(&raft.Log{Index: n, Term: 1}) },
		"term":      func(n uint64) error { return wal.SetUint64([]byte("CurrentTerm"), n) },
		"directory": func(uint64) error { return osfile.SyncDir(dir) },
	} {
		t.Run(name, func(t *testing.T) {
			const warmUp = 4 // the first writes also sync because they extend a file
			for n := range uint64(warmUp) {
				testutil.Must(t, write(n+1))
			}
			failSyncs(t)
			if err := write(warmUp + 1); !errors.Is(err, unix.EIO) {
				t.Errorf("got %v, want the error of the sync", err)
			}
		})
	}
}

func TestRecordIsSyncedBeforeItIsPublished(t *testing.T) {
	dir := t.TempDir()
	failSyncs(t)
	if err := publish(dir, BootstrapRecord{}, os.Rename); !errors.Is(err, unix.EIO) {
		t.Errorf("got %v, want the error of the sync", err)
	}
	if _, err := os.Stat(filepath.Join(dir, RecordFile)); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("got %v, want no record", err)
	}
}
