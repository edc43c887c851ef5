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
				ctx, lose := context.WithCancelCause(t.Context())
				c := &Command{WindDown: tc.windDown, Report: func(string) {}}
				g, responds := startEcho(t, c, "trap '' TERM; cat | cat", endingLease{ctx, time.Now().Add(tc.left)})
				done := make(chan struct{})
				go func() {
					defer close(done)
					g.supervise(nil, nil, nil)
				}()
				lose(tc.cause)
				if tc.want > 0 {
					time.Sleep(tc.want - 1)
					synctest.Wait()
					if !responds() {
						t.Errorf("the command was killed less than %v after the loss", tc.want)
					}
					time.Sleep(c.pollInterval())
				}
				synctest.Wait()
				if responds() {
					t.Errorf("the command still runs when SIGKILL is due, %v after the loss", tc.want)
				}
				<-done
			})
		})
	}
}

// Leftover processes that exit within the grace period receive no signal and cause no message.
func TestLeftoverProcessesGetGracePeriod(t *testing.T) {
	testutil.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		c := &Command{WindDown: time.Minute, Report: func(line string) { t.Errorf("unexpected message: %s", line) }}
		g, responds := startEcho(t, c, "exec 3<&0; cat <&3 & exit 3", endingLease{t.Context(), time.Now().Add(time.Hour)})
		waitInRealTime(t, "the command has exited", func() bool { g.reap(); return g.reaped })
		done := make(chan struct{})
		go func() {
			defer close(done)
			g.supervise(nil, nil, nil)
		}()
		time.Sleep(time.Second - c.pollInterval() - 1) // leaves one poll within the grace period
		synctest.Wait()
		select {
		case <-done:
			t.Error("supervise returned while a process was left")
		default:
		}
		if !responds() {
			t.Error("the process was stopped within the grace period")
		}
		_ = unix.Kill(-g.pid, unix.SIGKILL)
		waitInRealTime(t, "the group is empty", func() bool {
			_, _ = unix.Wait4(-g.pid, nil, unix.WNOHANG, nil) // fails where init adopts orphans
			return g.empty()
		})
		if <-done; g.outcome != (Outcome{Code: 3}) {
			t.Errorf("got %+v, want only exit code 3", g.outcome)
		}
	})
}

// A process outlives the command and ignores SIGTERM. The command ignores it too, as long as the test lets it.
func TestCanceledGroupGetsThreeWindDownPeriods(t *testing.T) {
	testutil.Slow(t)
	const windDown = time.Second
	terminate := func(g *group) { g.forward(unix.SIGTERM) }
	pause := func(*group) { time.Sleep(windDown) }
	exit := func(g *group) {
		_ = unix.Kill(g.pid, unix.SIGKILL)
		waitInRealTime(t, "the command has exited", func() bool { g.reap(); return g.reaped })
	}
	for name, tc := range map[string]struct {
		events []func(*group)
		want   time.Duration // from the last event to the stop
	}{
		"no signal":                    {[]func(*group){exit}, windDown / 4},
		"one SIGTERM":                  {[]func(*group){terminate, pause, exit}, 2 * windDown},
		"repeated for the command":     {[]func(*group){terminate, pause, terminate, exit}, 3 * windDown},
		"repeated after its exit":      {[]func(*group){terminate, exit, pause, terminate}, 2 * windDown},
		"first SIGTERM after its exit": {[]func(*group){exit, terminate}, 3 * windDown},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := &Command{WindDown: windDown, Report: func(string) {}}
				g, responds := startEcho(t, c, "trap '' TERM; exec 3<&0; cat <&3 & wait", endingLease{t.Context(), time.Now().Add(time.Hour)})
				for _, event := range tc.events {
					event(g)
				}
				began := time.Now()
				g.supervise(nil, nil, nil)
				if got := g.stopBegan.Sub(began); got != tc.want {
					t.Errorf("the process was stopped after %v, want %v", got, tc.want)
				}
				if responds() {
					t.Error("the process was not killed")
				}
			})
		})
	}
}

// waitInRealTime waits for a condition while virtual time stands still.
func waitInRealTime(t *testing.T, condition string, holds func() bool) {
	t.Helper()
	for began := monotonic(); !holds(); _, _ = unix.Poll(nil, 1) {
		if monotonic()-began > testutil.Timeout {
			t.Errorf("timed out waiting until %s", condition)
			return
		}
	}
}

// startEcho starts a script that copies its input to its output. responds reports whether it still copies a byte, which
// a process with a pending fatal signal cannot do.
func startEcho(t *testing.T, c *Command, script string, lease Lease) (g *group, responds func() bool) {
	t.Helper()
	in := testPipe(t)
	out := testPipe(t)
	c.Path = "/bin/sh"
	c.Args = []string{"sh", "-c", script}
	c.Env = os.Environ()
	c.Files = []uintptr{uintptr(in[0]), uintptr(out[1]), 2}
	g, err := c.start(lease)
	testutil.Must(t, err)
	t.Cleanup(func() {
		closeAll([]int{in[0], in[1], out[0]})
		g.close()
	})
	closeAll(out[1:])
	// The watchdog runs in real time, and must not hide a late signal.
	_ = unix.Kill(g.watchdog.pid, unix.SIGKILL)
	reapOne(g.watchdog.pid)
	g.watchdog.pid = 0

	responds = func() bool {
		_, err := unix.Write(in[1], []byte{1})
		testutil.Must(t, err)
		return readByte(t, out[0]) == 1
	}
	if !responds() {
		t.Fatal("the command did not start")
	}
	return g, responds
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
