//go:build unix

package child

import (
	"context"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/testutil"
)

// endingLease is a lease with a fixed deadline.
type endingLease struct {
	ctx      context.Context
	deadline time.Time
}

func (l endingLease) Context() context.Context { return l.ctx }
func (l endingLease) Deadline() time.Time      { return l.deadline }

// SIGKILL is neither early nor late. The processes are real and the time is virtual. It stands still while the test
// waits for them in a system call, so the speed of the machine has no effect.
func TestSIGKILLIsSentOnTime(t *testing.T) {
	testutil.Slow(t)
	const soon = 300 * time.Millisecond
	for _, tc := range []struct {
		name           string
		cause          error
		windDown, left time.Duration // left is the time from the loss to the deadline
		want           time.Duration
	}{
		{"a quarter of the wind-down before the deadline", sema.ErrLost, time.Hour, 15*time.Minute + soon, soon},
		{"after three quarters of the wind-down", sema.ErrLost, 400 * time.Millisecond, time.Hour, soon},
		{"at once after the deadline", sema.ErrLost, time.Hour, -time.Second, 0},
		{"at the end of a revoked lease", sema.ErrRevoked, 400 * time.Millisecond, time.Second, 900 * time.Millisecond},
		{"at the end of the maximum hold time", sema.ErrMaxHoldTime, 400 * time.Millisecond, time.Second, 900 * time.Millisecond},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				in, out := testPipe(t), testPipe(t)
				c := &Command{
					Path: "/bin/sh", Args: []string{"sh", "-c", "trap '' TERM; cat | cat"}, Env: os.Environ(),
					Files: []uintptr{uintptr(in[0]), uintptr(out[1]), 2}, WindDown: tc.windDown, Report: func(string) {},
				}
				ctx, lose := context.WithCancelCause(t.Context())
				g, err := c.start(endingLease{ctx, time.Now().Add(tc.left)})
				if err != nil {
					t.Fatal(err)
				}
				defer g.close()
				defer closeAll([]int{in[0], in[1], out[0]})
				closeAll(out[1:])
				// The watchdog runs in real time, and must not hide a late signal.
				_ = unix.Kill(g.watchdog.pid, unix.SIGKILL)
				reapOne(g.watchdog.pid)
				g.watchdog.pid = 0

				if _, err := unix.Write(in[1], []byte{1}); err != nil || readByte(t, out[0]) != 1 {
					t.Fatalf("the command did not start: %v", err)
				}
				done := make(chan struct{})
				go func() {
					defer close(done)
					g.supervise(nil, nil, nil)
				}()
				lose(tc.cause)
				if tc.want > 0 {
					time.Sleep(tc.want - 1)
					synctest.Wait()
					if _, err := unix.Write(in[1], []byte{1}); err != nil || readByte(t, out[0]) != 1 {
						t.Errorf("the command was killed less than %v after the loss", tc.want)
					}
					time.Sleep(c.pollInterval())
				}
				synctest.Wait()
				// A process with a pending SIGKILL cannot copy this byte.
				if _, err := unix.Write(in[1], []byte{1}); err != nil || readByte(t, out[0]) != 0 {
					t.Errorf("the command still runs when SIGKILL is due, %v after the loss", tc.want)
				}
				<-done
			})
		})
	}
}

func testPipe(t *testing.T) []int {
	t.Helper()
	ends, err := newPipe()
	if err != nil {
		t.Fatal(err)
	}
	return ends
}

// readByte reads from a pipe, and returns 1, or 0 if all writers have exited.
func readByte(t *testing.T, fd int) int {
	t.Helper()
	for {
		ready, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, int(testutil.Timeout.Milliseconds()))
		if err == unix.EINTR {
			continue
		}
		if ready != 1 {
			t.Fatalf("the command neither responded nor exited: %v", err)
		}
		n, err := unix.Read(fd, make([]byte, 1))
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
}
