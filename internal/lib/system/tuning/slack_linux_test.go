package tuning

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/semanode/sema/internal/testutil"
)

// role is the environment variable that turns the test binary into a helper process.
const role = "TUNING_TEST_ROLE"

func TestMain(m *testing.M) {
	switch os.Getenv(role) {
	case "":
		os.Exit(m.Run())
	case "tuned":
		TimerSlack()
	case "removed":
		if err := os.Remove(os.Args[0]); err != nil {
			fmt.Println(err)
		}
		printFileLimit()
		TimerSlack()
		printFileLimit()
	}
	printSlack("itself")
	cmd := exec.Command("/bin/sh", "-c", "cat /proc/self/timerslack_ns; echo env; env | grep -c "+restartedEnv)
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	if err := WithDefaultTimerSlack(cmd.Start); err != nil {
		fmt.Println(err)
	}
	_ = cmd.Wait() // fails, as grep finds nothing
	printSlack("still")
}

func printSlack(who string) {
	slack, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0)
	fmt.Println(who, os.Getpid(), slack, os.Args[1:], err)
}

func printFileLimit() {
	var files unix.Rlimit
	err := unix.Getrlimit(unix.RLIMIT_NOFILE, &files)
	fmt.Println("files", files.Cur, files.Max, err)
}

// process starts the test binary in a role, and returns its output and process id.
func process(t *testing.T, as string, env ...string) (output string, pid int) {
	t.Helper()
	cmd := exec.Command(os.Args[0], "a", "b c")
	cmd.Env = append(append(os.Environ(), role+"="+as), env...)
	out, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}
	return string(out), cmd.Process.Pid
}

// The process re-executes itself with timer slack. Its children do not inherit the slack.
func TestTimerSlack(t *testing.T) {
	output, pid := process(t, "tuned")
	want := fmt.Sprintf("itself %d %d [a b c] <nil>\n%d\nenv\n0\nstill %d %d [a b c] <nil>\n", pid, timerSlack, defaultSlack, pid, timerSlack)
	if output != want {
		t.Errorf("got\n%s\nwant\n%s", output, want)
	}
}

// If the slack does not survive the restart, the process does not restart again.
func TestTimerSlackRestartsOnlyOnce(t *testing.T) {
	output, pid := process(t, "tuned", restartedEnv+"=1")
	if want := fmt.Sprintf("itself %d %d [a b c] <nil>\n", pid, defaultSlack); !strings.HasPrefix(output, want) {
		t.Errorf("got\n%s\nwant\n%s", output, want)
	}
}

func TestTimerSlackKeepsLargerInheritedSlack(t *testing.T) {
	var output string
	for _, as := range []string{"tuned", "plain"} {
		if err := withSlack(3*timerSlack, func() error {
			output, _ = process(t, as)
			return nil
		}); err != nil {
			t.Fatal(err)
		}
		if words := strings.Fields(output); len(words) < 3 || !slices.Contains(words[:3], fmt.Sprint(3*timerSlack)) {
			t.Errorf("%s: got\n%s", as, output)
		}
	}
}

// A process that cannot restart continues unchanged. That includes its limit on open files, which Go
// raised at startup and Exec resets.
func TestTimerSlackWithoutRestart(t *testing.T) {
	testutil.Slow(t)
	program := filepath.Join(t.TempDir(), "removed")
	data, err := os.ReadFile(os.Args[0])
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(program, data, 0o700); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("/bin/sh", "-c", "ulimit -Sn 100 && exec "+program)
	cmd.Env = append(os.Environ(), role+"=removed")
	out, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(string(out), "\n")
	if len(lines) < 3 || lines[0] != lines[1] || strings.HasPrefix(lines[0], "files 100 ") {
		t.Errorf("the file limit was not preserved:\n%s", out)
	}
	if want := fmt.Sprintf("itself %d %d [] <nil>", cmd.Process.Pid, defaultSlack); len(lines) < 3 || lines[2] != want {
		t.Errorf("got\n%s\nwant %s", out, want)
	}
}
