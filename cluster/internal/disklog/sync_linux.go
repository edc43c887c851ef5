package disklog

import (
	"os"

	"golang.org/x/sys/unix"
)

// syncData syncs the data of a file and, if it has grown, its length.
func syncData(f *os.File) error {
	for {
		if err := unix.Fdatasync(int(f.Fd())); err != unix.EINTR {
			return os.NewSyscallError("fdatasync", err)
		}
	}
}

// beginSync makes the system start writing a part of a file to disk. Errors show when the file is
// synced.
func beginSync(f *os.File, off, n int64) {
	_ = unix.SyncFileRange(int(f.Fd()), off, n, unix.SYNC_FILE_RANGE_WRITE)
}
