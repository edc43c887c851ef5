package delay

import (
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// Timer sleeps with the precision of the kernel. Go's timers can be a millisecond late, which is
// more than the delay between two zones. Only one goroutine may use a Timer at a time.
type Timer struct {
	file *os.File
	fd   int
}

// NewTimer returns a Timer, which the caller must close.
func NewTimer() (*Timer, error) {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return nil, os.NewSyscallError("timerfd_create", err)
	}
	return &Timer{file: os.NewFile(uintptr(fd), "timerfd"), fd: fd}, nil
}

// SleepUntil blocks until due.
func (t *Timer) SleepUntil(due time.Time) error {
	left := time.Until(due)
	if left <= 0 {
		return nil
	}
	spec := unix.ItimerSpec{Value: unix.NsecToTimespec(left.Nanoseconds())}
	if err := unix.TimerfdSettime(t.fd, 0, &spec, nil); err != nil {
		return os.NewSyscallError("timerfd_settime", err)
	}
	var expirations [8]byte
	_, err := t.file.Read(expirations[:])
	return err
}

// Close frees the timer.
func (t *Timer) Close() { _ = t.file.Close() }
