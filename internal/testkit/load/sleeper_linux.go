package load

import (
	"encoding/binary"
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// timerFile is a timerfd. The runtime polls it like a socket, so it blocks only a goroutine and is as
// precise as the kernel's timers.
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
