package load

import (
	"encoding/binary"
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// timerFile is a timer of the kernel in the form of a file. While it runs, only a goroutine waits,
// not a thread, and the runtime is woken as by a socket. So it is as precise as the kernel.
type timerFile struct {
	file *os.File
	raw  int
	read [8]byte
}

// preciseSleeper returns the most precise sleeper of this system.
func preciseSleeper() (sleeper, error) {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return nil, os.NewSyscallError("timerfd_create", err)
	}
	return &timerFile{file: os.NewFile(uintptr(fd), "timerfd"), raw: fd}, nil
}

func (t *timerFile) sleep(d time.Duration) error {
	in := unix.ItimerSpec{Value: unix.NsecToTimespec(int64(max(d, 1)))} // 0 would disarm it
	if err := unix.TimerfdSettime(t.raw, 0, &in, nil); err != nil {
		return os.NewSyscallError("timerfd_settime", err)
	}
	if _, err := t.file.Read(t.read[:]); err != nil {
		return err
	}
	if n := binary.NativeEndian.Uint64(t.read[:]); n != 1 {
		return fmt.Errorf("a one-shot timer fired %d times", n)
	}
	return nil
}

func (t *timerFile) close() error { return t.file.Close() }
