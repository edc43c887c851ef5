package child

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema/internal/lib/text/shellquote"
	"github.com/semanode/sema/internal/testutil"
)

// state returns the state of a process as /proc shows it, or "Z" if it has exited.
func state(pid int) string {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return "Z"
	}
	_, rest, _ := strings.Cut(string(stat), ") ")
	return strings.ReplaceAll(rest[:1], "X", "Z")
}

func waitForStates(t *testing.T, pids []int, want ...string) {
	t.Helper()
	testutil.Until(t, fmt.Sprintf("the processes %v are in a state of %v", pids, want), func() bool {
		return !slices.ContainsFunc(pids, func(pid int) bool { return !slices.Contains(want, state(pid)) })
	})
}

// startScript starts a script that prints n process IDs, one per line.
func startScript(t *testing.T, script string, n int) (tree *Tree, out *testutil.Buffer, pids []int) {
	t.Helper()
	out = new(testutil.Buffer)
	tree, err := StartTree([]string{"sh", "-c", script}, os.Environ(), out)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(tree.Kill)
	testutil.Until(t, "the script has started", func() bool { return strings.Count(out.String(), "\n") >= n })
	for _, line := range strings.Fields(out.String())[:n] {
		pid, err := strconv.Atoi(line)
		if err != nil {
			t.Fatal(err)
		}
		pids = append(pids, pid)
	}
	return tree, out, pids
}

func TestTreeSignalsAllDescendantsAndNoOtherProcess(t *testing.T) {
	if _, err := exec.LookPath("setsid"); err != nil {
		t.Skip(err)
	}
	tree, _, pids := startScript(t, `
		(setsid sh -c 'echo $$; exec sleep 600' &)         # an orphan in another session
		(env -i sh -c 'echo $$; exec /bin/sleep 600' &)    # an orphan without the variable
		env -i setsid sh -c 'echo $$; exec /bin/sleep 600' & # a child with neither
		echo $$; wait`, 4)
	bystander := exec.Command("sleep", "600")
	if err := bystander.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() {
		_ = bystander.Process.Kill()
		_ = bystander.Wait()
	}()

	waitForStates(t, pids, "S") // during an exec, /proc does not show the variable
	tree.Pause()
	waitForStates(t, pids, "T")
	waitForStates(t, []int{bystander.Process.Pid}, "S")
	tree.Resume(0)
	waitForStates(t, pids, "S")
	tree.Pause()
	if code := tree.Close(); code != 128+9 {
		t.Errorf("exit code %d, want that of SIGKILL", code)
	}
	waitForStates(t, pids, "Z")
	waitForStates(t, []int{bystander.Process.Pid}, "S")
}

// A child that ran until the end of the scan would finish a short section, and release its lock.
func TestTreePausesChildOfScriptWithoutScan(t *testing.T) {
	tree, _, pids := startScript(t, `sleep 600 & echo $!; echo $$; wait`, 2)
	defer tree.Close()
	tree.pauseGroup()
	waitForStates(t, pids, "T")
}

func TestTreeResumesChildrenFirst(t *testing.T) {
	tree, out, pids := startScript(t, `trap 'cut -d " " -f 3 /proc/$!/stat; echo done' CONT; sleep 600 & echo $!; echo $$; wait; wait`, 2)
	defer tree.Close()
	tree.Pause()
	waitForStates(t, pids, "T")
	tree.Resume(200 * time.Millisecond)
	testutil.Until(t, "the parent has looked at its child", func() bool { return strings.Contains(out.String(), "done") })
	if strings.Contains(out.String(), "T") {
		t.Errorf("the parent ran while its child was stopped: %q", out)
	}
}

func TestTerminateSignalsTheGroupOfAScript(t *testing.T) {
	server := `trap 'sleep 0.1; echo saved; exit' TERM; echo $$; while :; do sleep 0.05; done`
	tree, out, _ := startScript(t, "sh -c "+shellquote.Quote(server)+" & wait", 1)
	testutil.Must(t, tree.Terminate(testutil.Timeout))
	tree.Close()
	if !strings.Contains(out.String(), "saved") {
		t.Errorf("the script's server did not clean up: %q", out)
	}
}

// startProgram starts a script that ends with "exec sleep", and waits until that program has replaced the shell.
func startProgram(t *testing.T, script string) (tree *Tree, pids []int) {
	t.Helper()
	tree, _, pids = startScript(t, script, 1)
	t.Cleanup(func() { tree.Close() })
	testutil.Until(t, "the shell has been replaced", func() bool {
		command, _ := readProcess(tree.cmd.Process.Pid)
		return command.name == "sleep"
	})
	if isShell(process{pid: tree.cmd.Process.Pid}.program()) {
		t.Skip("sleep is part of the shell's executable")
	}
	return tree, pids
}

func TestTerminateSignalsOnlyTheFirstProcessOfAProgram(t *testing.T) {
	tree, children := startProgram(t, `sleep 600 & echo $!; exec sleep 600`)
	if err := tree.Terminate(testutil.Timeout); err == nil || !strings.Contains(err.Error(), "start them with exec") {
		t.Errorf("got %v, want an error about the remaining child", err)
	}
	waitForStates(t, children, "S")
}

func TestTerminateSucceedsIfTheProgramExits(t *testing.T) {
	tree, _ := startProgram(t, `echo $$; exec sleep 600`)
	testutil.Must(t, tree.Terminate(testutil.Timeout))
}

func TestTerminateReportsIgnoredSignal(t *testing.T) {
	tree, _ := startProgram(t, `trap '' TERM; echo $$; exec sleep 600`)
	if err := tree.Terminate(time.Millisecond); err == nil || !strings.Contains(err.Error(), "did not stop within 1ms") {
		t.Errorf("got %v, want an error about the time limit", err)
	}
}
