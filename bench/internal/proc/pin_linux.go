package proc

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"strconv"

	"golang.org/x/sys/unix"
)

// CPUs returns the CPUs on which this process may run.
func CPUs() ([]int, error) {
	var set unix.CPUSet
	if err := unix.SchedGetaffinity(0, &set); err != nil {
		return nil, fmt.Errorf("read the CPU affinity: %w", err)
	}
	var cpus []int
	for cpu := 0; len(cpus) < set.Count(); cpu++ {
		if set.IsSet(cpu) {
			cpus = append(cpus, cpu)
		}
	}
	return cpus, nil
}

// Pin restricts all threads of a process to the given CPUs. New threads inherit the restriction.
func Pin(pid int, cpus []int) error {
	set := cpuSet(cpus)
	pinned := map[int]bool{}
	for before := -1; len(pinned) > before; { // repeat, since an unpinned thread may have started another
		before = len(pinned)
		threads, err := os.ReadDir(fmt.Sprintf("/proc/%d/task", pid))
		if err != nil {
			return err
		}
		for _, thread := range threads {
			tid, err := strconv.Atoi(thread.Name())
			if err != nil {
				return err
			}
			if err := unix.SchedSetaffinity(tid, set); err != nil && !errors.Is(err, unix.ESRCH) {
				return fmt.Errorf("pin process %d: %w", pid, err)
			}
			pinned[tid] = true
		}
	}
	return nil
}

// withCPUs calls start on a thread that is restricted to cpus, unless there are none. A process that start creates
// inherits the restriction, so its runtime never sees the other CPUs.
func withCPUs(cpus []int, start func() error) error {
	if len(cpus) == 0 {
		return start()
	}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	previous, err := CPUs()
	if err != nil {
		return err
	}
	if err := unix.SchedSetaffinity(0, cpuSet(cpus)); err != nil {
		return fmt.Errorf("use CPUs %v: %w", cpus, err)
	}
	defer func() { _ = unix.SchedSetaffinity(0, cpuSet(previous)) }() // cannot fail: the thread just had these CPUs
	return start()
}

func cpuSet(cpus []int) *unix.CPUSet {
	set := new(unix.CPUSet)
	for _, cpu := range cpus {
		set.Set(cpu)
	}
	return set
}
