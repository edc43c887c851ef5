//go:build unix

package consensus

import (
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/semanode/sema/internal/server/host"
	"github.com/semanode/sema/internal/testutil"
)

// suspendEnv is set in the child process of TestSuspendedProcessIsNotAStall.
const suspendEnv = "SEMA_TEST_SUSPEND"

// This is TestPauseIsNotAStall with a real process and SIGSTOP.
func TestSuspendedProcessIsNotAStall(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	const timeout = time.Second
	if os.Getenv(suspendEnv) != "" {
		s := NewStore(StoreConfig{Clock: host.System().Clock, Timeout: timeout, Fail: func(err error) { t.Error(err) }})
		defer s.watch("a write").stop()
		if err := syscall.Kill(os.Getpid(), syscall.SIGSTOP); err != nil {
			t.Fatal(err)
		}
		testutil.Until(t, "the watchdog ticks", func() bool { return s.SlowOperations() > 0 })
		time.Sleep(s.SlowAfter()) // gives a false alarm time to arrive
		return
	}

	var out testutil.Buffer
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run", "^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), suspendEnv+"=1")
	cmd.Stdout = &out
	cmd.Stderr = &out
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	var status syscall.WaitStatus
	if _, err := syscall.Wait4(cmd.Process.Pid, &status, syscall.WUNTRACED, nil); err != nil || status.Exited() {
		t.Fatalf("child did not stop: status %v, error %v\n%s", status, err, out.String())
	}
	time.Sleep(timeout * 3 / 2)
	if err := cmd.Process.Signal(syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Wait(); err != nil {
		t.Fatalf("child failed after the pause: %v\n%s", err, out.String())
	}
}
