package access

import (
	"errors"

	"golang.org/x/sys/unix"

	"github.com/semanode/sema/internal/lib/system/workdir"
)

// hasWriter reports whether a process has the file open for writing. It requests a read lease, which
// Linux refuses with EAGAIN only in that case. It returns false where leases are unavailable, such as
// on some network file systems and for users who do not own the file.
func hasWriter(path workdir.File) bool {
	f, err := path.Open()
	if err != nil {
		return false // the caller reads the file next and reports the error
	}
	defer f.Close() // also releases the lease
	_, err = unix.FcntlInt(f.Fd(), unix.F_SETLEASE, unix.F_RDLCK)
	return errors.Is(err, unix.EAGAIN)
}
