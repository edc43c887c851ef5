package delay

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
)

// WithSlowSync calls do, and delays each fsync and fdatasync of its goroutine and of the processes
// that this goroutine starts. One goroutine calls delay for each sync, and the real sync follows that time.
// do must stop those processes before it returns.
// The error matches [errors.ErrUnsupported] if the kernel rejects the filter.
//
// A seccomp filter suspends only these two system calls, so all others run at full speed.
// See seccomp_unotify(2).
func WithSlowSync(delay func() time.Duration, do func() error) error {
	result := make(chan error)
	go func() {
		runtime.LockOSThread() // never unlocked: a filter cannot be removed, so the thread must not be reused
		result <- runFiltered(delay, do)
	}()
	return <-result
}

func runFiltered(delay func() time.Duration, do func() error) error {
	file, err := installFilter()
	if err != nil {
		return fmt.Errorf("delay syncs with seccomp (needs Linux 5.19): %w: %w", errors.ErrUnsupported, err)
	}
	conn, err := file.SyscallConn()
	if err != nil {
		return errors.Join(err, file.Close())
	}
	calls := suspendedCalls{conn}
	interrupt := func() { _ = file.SetReadDeadline(time.Now()) } // fails only if the supervisor has exited
	var supervisor errgroup.Group
	supervisor.Go(func() error {
		err := calls.delayEach(delay, interrupt)
		return errors.Join(err, file.Close()) // later syncs fail instead of blocking
	})
	err = do()
	interrupt()
	return errors.Join(err, supervisor.Wait())
}

// installFilter suspends the syncs of the calling thread, and returns the file that reports them.
func installFilter() (*os.File, error) {
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return nil, err
	}
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}, // the number of the system call
		{Code: unix.BPF_JMP | unix.BPF_JEQ, K: unix.SYS_FSYNC, Jt: 2},
		{Code: unix.BPF_JMP | unix.BPF_JEQ, K: unix.SYS_FDATASYNC, Jt: 1},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_USER_NOTIF},
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	// Without WAIT_KILLABLE_RECV, a signal would restart the call, and with it the delay.
	const flags = unix.SECCOMP_FILTER_FLAG_NEW_LISTENER | unix.SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV
	fd, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, flags, uintptr(unsafe.Pointer(&program)))
	if errno != 0 {
		return nil, errno
	}
	if err := unix.SetNonblock(int(fd), true); err != nil { // so that the runtime polls it
		return nil, errors.Join(err, unix.Close(int(fd)))
	}
	return os.NewFile(fd, "seccomp"), nil
}

// suspendedCalls are the system calls that a filter has suspended.
type suspendedCalls struct{ conn syscall.RawConn }

// delayEach resumes each call after its own delay, so that a slow sync of one node does not hold up those of the others.
// It returns after interrupt, which it also calls on an error.
func (s suspendedCalls) delayEach(delay func() time.Duration, interrupt func()) error {
	var pending errgroup.Group
	for {
		id, err := s.next()
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return pending.Wait()
		}
		if err != nil {
			return errors.Join(err, pending.Wait())
		}
		due := time.Now().Add(delay())
		pending.Go(func() error {
			err := s.resumeAt(id, due)
			if err != nil {
				interrupt()
			}
			return err
		})
	}
}

func (s suspendedCalls) resumeAt(id uint64, due time.Time) error {
	timer, err := NewTimer()
	if err != nil {
		return err
	}
	defer timer.Close()
	return errors.Join(timer.SleepUntil(due), s.resume(id))
}

// next waits for a call and returns its ID.
func (s suspendedCalls) next() (uint64, error) {
	var notification struct { // struct seccomp_notif
		id uint64
		_  [72]byte
	}
	var err error
	waitErr := s.conn.Read(func(fd uintptr) (done bool) {
		for {
			// The ioctl ignores O_NONBLOCK, so check for a call first.
			poll := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}
			if _, err = unix.Poll(poll, 0); err == nil {
				if poll[0].Revents == unix.POLLERR { // a signal interrupted the check
					continue
				}
				if poll[0].Revents&unix.POLLIN == 0 {
					return false
				}
				err = ioctl(fd, unix.SECCOMP_IOCTL_NOTIF_RECV, unsafe.Pointer(&notification))
			}
			if err != unix.EINTR && err != unix.ENOENT { // ENOENT: the caller was interrupted or killed
				return true
			}
		}
	})
	return notification.id, errors.Join(waitErr, os.NewSyscallError("receive seccomp notification", err))
}

// resume lets the kernel execute a call.
func (s suspendedCalls) resume(id uint64) error {
	response := struct { // struct seccomp_notif_resp
		id    uint64
		_     [12]byte
		flags uint32
	}{id: id, flags: unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE}
	var err error
	controlErr := s.conn.Control(func(fd uintptr) {
		err = ioctl(fd, unix.SECCOMP_IOCTL_NOTIF_SEND, unsafe.Pointer(&response))
	})
	if err == unix.ENOENT { // the caller was killed
		return nil
	}
	return errors.Join(controlErr, os.NewSyscallError("send seccomp response", err))
}

func ioctl(fd, request uintptr, arg unsafe.Pointer) error {
	for {
		_, _, errno := unix.Syscall(unix.SYS_IOCTL, fd, request, uintptr(arg))
		if errno == 0 {
			return nil
		}
		if errno != unix.EINTR {
			return errno
		}
	}
}
