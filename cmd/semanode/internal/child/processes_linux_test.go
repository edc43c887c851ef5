package child

import (
	"os"
	"os/exec"
	"runtime"
	"slices"
	"sync"
	"testing"

	"golang.org/x/sys/unix"
)

// A child that childPIDs misses could still run when the lock is released.
func TestChildPIDsIncludeZombiesOfAllThreads(t *testing.T) {
	if _, err := os.Stat("/proc/thread-self/children"); err != nil {
		t.Skip("the kernel does not list children:", err)
	}
	var threads, started sync.WaitGroup
	defer threads.Wait()
	checked := make(chan struct{})
	defer close(checked)
	want := make([]int, 3)
	started.Add(len(want))
	for i := range want {
		threads.Go(func() {
			runtime.LockOSThread()
			defer runtime.UnlockOSThread()
			cmd := exec.Command("true")
			if err := cmd.Start(); err != nil {
				t.Error(err)
				started.Done()
				return
			}
			want[i] = cmd.Process.Pid
			for unix.Waitid(unix.P_PID, want[i], nil, unix.WEXITED|unix.WNOWAIT, nil) == unix.EINTR {
			}
			started.Done()
			<-checked
			if err := cmd.Wait(); err != nil {
				t.Error(err)
			}
		})
	}
	started.Wait()
	got := childPIDs()
	for _, pid := range want {
		if !slices.Contains(got, pid) {
			t.Errorf("got %v, which lacks %d", got, pid)
		}
	}
}
