package main

import (
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/semanode/sema/internal/testutil"
)

const (
	ctrlC = "\x03"
	ctrlZ = "\x1a"
)

// session is a shell script on its own pseudo-terminal. In the script, "$RUN" starts a runner.
type session struct {
	*runner
	keyboard *os.File
	read     sync.WaitGroup // done when all output has been read
}

func startSession(t testing.TB, times string, line ...string) *session {
	t.Helper()
	testutil.Slow(t)
	needPrograms(t, line[0])
	keyboard, screen := openTerminalPair(t)
	s := &session{runner: &runner{process: &process{t: t, args: strings.Join(line, " "), done: make(chan struct{})}}, keyboard: keyboard}
	childLease, hold := pipe(t)
	s.hold = hold
	s.cmd = exec.Command(line[0], line[1:]...)
	s.cmd.Env = append(os.Environ(), "RUN="+os.Args[0], asRunner+"="+times)
	s.cmd.Stdin = screen
	s.cmd.Stdout = screen
	s.cmd.Stderr = screen
	s.cmd.ExtraFiles = []*os.File{childLease}
	s.cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	s.read.Go(func() { _, _ = io.Copy(&s.stdout, keyboard) }) // until the last process closes the terminal
	t.Cleanup(s.read.Wait)
	s.begin()
	childLease.Close()
	screen.Close()
	return s
}

func openTerminalPair(t testing.TB) (keyboard, screen *os.File) {
	t.Helper()
	keyboard, err := os.OpenFile("/dev/ptmx", os.O_RDWR|syscall.O_NOCTTY, 0)
	if err != nil {
		testutil.Missing(t, "TOOLS", "cannot open a pseudo-terminal: %v", err)
	}
	raw, err := keyboard.SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	n := 0
	if err := raw.Control(func(fd uintptr) {
		if err := unix.IoctlSetPointerInt(int(fd), unix.TIOCSPTLCK, 0); err != nil {
			t.Error(err)
		}
		if n, err = unix.IoctlGetInt(int(fd), unix.TIOCGPTN); err != nil {
			t.Error(err)
		}
	}); err != nil {
		t.Fatal(err)
	}
	screen, err = os.OpenFile("/dev/pts/"+strconv.Itoa(n), os.O_RDWR|syscall.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	return keyboard, screen
}

func (s *session) types(keys string) {
	s.t.Helper()
	if _, err := s.keyboard.WriteString(keys); err != nil {
		s.t.Fatal(err)
	}
}

// screen returns the terminal's output without the echoes of Ctrl-C and Ctrl-Z. The kernel writes those after it has
// sent the signal, and without a newline, so they can land in any later line.
func (s *session) screen() string {
	return strings.NewReplacer("^C", "", "^Z", "").Replace(s.stdout.String())
}

// waitForLine waits until the terminal shows a line.
func (s *session) waitForLine(line string) {
	s.t.Helper()
	testutil.Until(s.t, "the screen shows "+line, func() bool { return strings.Contains("\n"+s.screen(), "\n"+line+"\r\n") })
}

// The command is in the foreground: it reads input and receives Ctrl-C. Afterwards, the caller gets the
// terminal back.
func TestTerminalIsHandedToCommandAndBack(t *testing.T) {
	t.Parallel()
	s := startSession(t, long, "sh", "-c", `trap : INT; "$RUN" sh -c 'read stat </proc/$$/stat; set -- $stat; test $5 = $8 && echo in front; read a; echo got $a; trap "echo interrupted; exit 9" INT; echo set; while :; do sleep 0.02; done'
		echo code $?; read c; echo then $c`)
	s.waitForLine("in front")
	s.types("one\n")
	s.waitForLine("got one")
	s.waitForLine("set")
	s.types(ctrlC)
	s.waitForLine("code 9")
	s.types("two\n")
	s.waitForLine("then two")
	if !strings.Contains(s.stdout.String(), "interrupted") {
		t.Error("Ctrl-C did not reach the command")
	}
}

// The terminal is handed over before exec. If exec fails, the caller gets it back.
func TestTerminalIsRestoredAfterFailedExec(t *testing.T) {
	t.Parallel()
	script := filepath.Join(t.TempDir(), "script")
	writeProgram(t, script, "#!/no/such/interpreter\n")
	s := startSession(t, long, "sh", "-c", `"$RUN" "$0"; echo code $?; read a; echo then $a`, script)
	s.waitForLine("code 127")
	s.types("one\n")
	s.waitForLine("then one")
}

// Ctrl-Z suspends the command and its runner, so that the shell can resume both.
func TestTerminalSuspendsAndResumesCommand(t *testing.T) {
	t.Parallel()
	s := startSession(t, long, "bash", "-c", `set -m; "$RUN" sh -c 'echo ready; read a; echo got $a; exit 9'; echo suspended; read b; fg; echo code $?`)
	s.waitForLine("ready")
	s.types(ctrlZ)
	s.waitForLine("suspended")
	s.types("go on\n")
	s.waitForLine("go on") // the terminal echoes it, and the shell reads it
	s.types("one\n")
	s.waitForLine("got one")
	s.waitForLine("code 9")
}

// Ctrl-Z also suspends processes of the group that ignore SIGTSTP, because the suspended runner could
// not stop them when the lock expires.
func TestTerminalSuspendStopsTheWholeGroup(t *testing.T) {
	t.Parallel()
	s := startSession(t, long, "bash", "-c", `set -m; "$RUN" sh -c '(trap "" TSTP; echo pid $(exec sh -c "echo \$PPID") ok; while :; do sleep 0.02; done) & echo ready; read a; exit 9'; echo suspended; read b; fg; echo code $?`)
	s.waitForLine("ready")
	var match []string
	testutil.Until(t, "the background process has printed its PID", func() bool {
		match = regexp.MustCompile(`pid (\d+) ok`).FindStringSubmatch(s.stdout.String())
		return match != nil
	})
	s.types(ctrlZ)
	s.waitForLine("suspended")
	testutil.Until(t, "the process that ignores SIGTSTP is stopped", func() bool {
		stat, err := os.ReadFile("/proc/" + match[1] + "/stat")
		// State D: the shell is in vfork, waiting for a sleep process that was suspended before its
		// exec.
		return err == nil && (strings.Contains(string(stat), ") T ") || strings.Contains(string(stat), ") D "))
	})
	s.types("go on\n")
	s.waitForLine("go on")
	s.types("one\n")
	s.waitForLine("code 9")
}

// A command whose lock expired while it was suspended is never resumed.
func TestTerminalDoesNotResumeCommandAfterExpiry(t *testing.T) {
	t.Parallel()
	s := startSession(t, "1s,1s,-1s", "bash", "-c", `set -m; "$RUN" sh -c 'trap "echo terminated" TERM; echo ready; read a; echo went on'; echo suspended; read b; fg; echo code $?`)
	s.waitForLine("ready")
	s.types(ctrlZ)
	s.waitForLine("suspended")
	s.types("go on\n")
	s.waitForLine("code 137")
	s.waitForLine("report: " + lostLine)
	if screen := s.screen(); strings.Contains(screen, "\nterminated\r") || strings.Contains(screen, "\nwent on\r") {
		t.Error("the command ran after its lock had expired")
	}
}

// If there is no shell that could resume the command, Ctrl-Z has no effect.
func TestTerminalIgnoresCtrlZWithoutJobControl(t *testing.T) {
	t.Parallel()
	s := startSession(t, long, os.Args[0], "sh", "-c", "echo ready; read a; echo got $a; exit 9")
	s.waitForLine("ready")
	s.types(ctrlZ)
	s.types("one\n")
	s.waitForLine("got one")
	if got := s.result(); got.code != 9 {
		t.Errorf("exit code is %d, want 9", got.code)
	}
}

// The shell resumes a whole process group at once. A suspended command that shares its group is
// therefore killed before its lock expires, without any user input.
func TestTerminalKillsSuspendedPipelineBeforeExpiry(t *testing.T) {
	needTerminal(t, "bash")
	t.Parallel()
	for _, left := range []string{"1h1s", "1h"} { // the wind-down begins during the suspension, or has already begun
		s := startSession(t, "1h,1h,"+left, "bash", "-c", `set -m; "$RUN" sh -c 'echo ready >/dev/tty; read a </dev/tty; echo went on' | cat; echo suspended; read b`)
		s.waitForLine("ready")
		s.types(ctrlZ)
		s.waitForLine("report: " + lostLine)
		s.types("go on\n")
		if s.result(); strings.Contains(s.screen(), "\nwent on\r") {
			t.Error("the command ran after its lock had expired")
		}
	}
}

// If the command shares its process group and loses its lock, all of its descendants are stopped,
// including orphans, but no other process of the group is.
func TestLockLossSparesRestOfPipeline(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct{ traps, times string }{
		"SIGTERM handled": {"trap 'exit 5' TERM", long},
		"SIGTERM ignored": {"trap '' TERM", killSoon},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			script := "(" + processTree(tc.traps) + ") & " + processTree(tc.traps)
			s := startSession(t, tc.times, "bash", "-c", `sleep 0.01; "$RUN" sh -c "$0" | (cat; echo the other end lives); echo so does the script`, script)
			testutil.Until(t, "two commands, their children and grandchildren are ready", func() bool {
				return strings.Count(s.stdout.String(), "ready\r\n") == 6 && len(pids(s.stdout.String())) == 6
			})
			s.loseLock()
			s.waitForLine("the other end lives")
			s.waitForLine("so does the script")
			s.result()
			s.wantGone()
		})
	}
}

// Ctrl-C while waiting in the queue also ends the shell loop around the command.
func TestTerminalCtrlCInQueueEndsShellLoop(t *testing.T) {
	t.Parallel()
	l := startLocks(t)
	l.acquire("busy")
	s := startSession(t, long, "bash", "-c", `for i in 1 2 3; do env -u `+asRunner+` `+asSemanode+` "$RUN" lock busy --endpoints `+l.endpoints+` true; done; echo next`)
	testutil.Until(t, "semanode is queued", func() bool { return strings.Contains(s.stdout.String(), "waiting in the queue") })
	s.types(ctrlC)
	s.result()
	s.read.Wait()
	if screen := s.screen(); strings.Count(screen, "interrupted while waiting") != 1 || strings.Contains(screen, "\nnext\r") {
		t.Errorf("the loop continued after Ctrl-C: %s", screen)
	}
}

// In a pipeline, the terminal stays with the caller until the command reads from it.
func TestTerminalIsHandedToPipelineOnRead(t *testing.T) {
	t.Parallel()
	s := startSession(t, long, "bash", "-c", `set -m; "$RUN" sh -c 'echo ready; read a </dev/tty; echo got $a; exit 9' | cat; echo code ${PIPESTATUS[0]}`)
	s.waitForLine("ready")
	s.types("one\n")
	s.waitForLine("got one")
	s.waitForLine("code 9")
}

// needTerminal skips the test unless it can run this shell on a terminal.
func needTerminal(t testing.TB, shell string) {
	t.Helper()
	needPrograms(t, shell)
	keyboard, screen := openTerminalPair(t)
	keyboard.Close()
	screen.Close()
}
