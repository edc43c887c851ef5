//go:build darwin || dragonfly || freebsd || linux || netbsd || openbsd

package nodesocket

import (
	"errors"
	"os"
	"syscall"
)

const supported = true

// lock locks a directory until it is closed or the process ends.
func lock(dir *os.File) error {
	for {
		err := syscall.Flock(int(dir.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
		switch {
		case err == nil:
			return nil
		case errors.Is(err, syscall.EWOULDBLOCK):
			return ErrBusy
		case !errors.Is(err, syscall.EINTR):
			return &os.PathError{Op: "lock", Path: dir.Name(), Err: err}
		}
	}
}
