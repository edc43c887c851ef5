package main

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/semanode/sema/internal/testutil"
)

// readTerminal is a command that reads a line from the terminal, even if its stdin and stdout are redirected.
const readTerminal = `sh -c 'echo ask >/dev/tty; read a </dev/tty; echo got $a; exit 9'`

// A shell script prints the same to a terminal and exits in the same way, whether or not its commands
// run under a lock. "@" marks where the runner is inserted.
func TestTerminalBehavesAsWithoutLock(t *testing.T) {
	t.Parallel()
	for i, tc := range []struct {
		name, script string
		keys         []string // pairs of a line to wait for and the keys to type then
	}{
		{"in the foreground", `@sh -c 'echo ask; read a; echo got $a; exit 9'; echo code $?`, []string{"ask", "one\n"}},
		{"a password", `@sh -c 'stty -echo; echo ask; read a; stty echo; echo got $a'; echo code $?`, []string{"ask", "one\n"}},
		{"command substitution", `x=$(@` + readTerminal + `); echo code $? $x; read b; echo then $b`, []string{"ask", "one\n", "code 9 got one", "two\n"}},
		{"before a pipe", `@` + readTerminal + ` | cat; echo code $?`, []string{"ask", "one\n"}},
		{"after a pipe", `echo x | @` + readTerminal + `; echo code $?`, []string{"ask", "one\n"}},
		{"between pipes", `echo x | @` + readTerminal + ` | cat`, []string{"ask", "one\n"}},
		{"two readers in a pipeline", `@` + readTerminal + ` | sh -c 'cat; echo more >/dev/tty; read b </dev/tty; echo and $b'`, []string{"ask", "one\n", "more", "two\n"}},
		{"redirected", `@` + readTerminal + ` >/dev/null; echo code $?`, []string{"ask", "one\n"}},
		{"command creates a process group", `@timeout 100 sh -c 'echo ready; exit 3'; echo code $?`, nil},

		{"Ctrl-C", `@sh -c 'echo ready; exec sleep 100'; echo next`, []string{"ready", ctrlC}},
		{"Ctrl-C in a loop", `for i in 1 2 3; do @sh -c 'echo ready; exec sleep 100'; done; echo next`, []string{"ready", ctrlC}},
		{"Ctrl-C that is handled", `trap : INT; @sh -c 'trap "echo caught; exit 4" INT; echo ready; while :; do sleep 0.01; done'; echo code $?`, []string{"ready", ctrlC}},
		{"Ctrl-C in a command substitution", `x=$(@sh -c 'echo ready >/dev/tty; exec sleep 100'); echo next`, []string{"ready", ctrlC}},
		{"Ctrl-C before a pipe", `@sh -c 'echo ready; exec sleep 100' | cat; echo next`, []string{"ready", ctrlC}},
		{"Ctrl-C after a pipe", `sleep 100 | @sh -c 'echo ready; exec sleep 100'; echo next`, []string{"ready", ctrlC}},
		{"Ctrl-Z without job control", `@sh -c 'echo ready; read a; echo got $a'; echo code $?`, []string{"ready", ctrlZ + "one\n"}},
	} {
		// The default tier alternates between shells with and without job control.
		for _, shell := range testutil.Scale([]string{"bash -m", "bash"}[i%2:][:1], []string{"bash", "bash -m", "dash", "zsh -f"}) {
			if strings.Contains(tc.name, "Ctrl-Z") && shell == "bash -m" { // this shell can resume jobs
				continue
			}
			t.Run(tc.name+"/"+shell, func(t *testing.T) {
				t.Parallel()
				line := append(strings.Fields(shell), "-c")
				needPrograms(t, "stty", "timeout")
				play := func(runner string) string {
					s := startSession(t, long, append(line, strings.ReplaceAll(tc.script, "@", runner))...)
					for i := 0; i < len(tc.keys); i += 2 {
						s.waitForLine(tc.keys[i])
						s.types(tc.keys[i+1])
					}
					s.result()
					s.read.Wait()
					return runnerMessage.ReplaceAllString(s.screen(), "") + s.cmd.ProcessState.String()
				}
				if without, with := play(""), play(`"$RUN" `); with != without {
					t.Errorf("with a runner, the terminal shows\n%s\nwant, as without one,\n%s", with, without)
				}
			})
		}
	}
}

var runnerMessage = regexp.MustCompile(`(ended|report): .*\r\n`)

// The command inherits everything that a child process normally inherits.
func TestCommandInheritsProcessAttributes(t *testing.T) {
	needPrograms(t, "bash", "renice")
	t.Parallel()
	l := startLocks(t)
	for _, tc := range []struct{ name, before, look string }{
		{"SIGPIPE ignored", `trap "" PIPE`, `grep SigIgn /proc/self/status`},
		{"others ignored", `trap "" HUP INT QUIT TERM USR1 USR2 ALRM TSTP TTIN TTOU WINCH`, `grep SigIgn /proc/self/status`},
		{"none ignored", `:`, `grep -E "Sig(Ign|Blk)" /proc/self/status`},
		{"umask", `umask 027`, `umask`},
		{"limits", `ulimit -S -n 200; ulimit -c 0; ulimit -S -s 4096`, `ulimit -a`},
		{"descriptors", `exec 3</dev/null 5</etc/passwd 9>&1`, `f=$(mktemp); ls -l /proc/self/fd >$f; sed "s/.* \([0-9]* ->\)/\1/" $f | grep -v -e total -e pipe -e ${f##*/} -e /proc/; rm $f`},
		{"priority", `renice -n 3 $$ >/dev/null`, `nice`},
		{"directory", `cd /usr/bin`, `pwd`},
		{"environment", `export A="b  c" SEMA_NAME=x`, `echo "$A"`},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			run := func(runner string) string {
				cmd := exec.Command("bash", "-c", tc.before+"; "+runner+"sh -c '"+tc.look+"'")
				cmd.Env = append(os.Environ(), "RUN="+os.Args[0], endpointsEnv+"="+l.endpoints)
				theirs, ours := pipe(t) // child processes exit when their stdin is closed
				defer ours.Close()
				cmd.Stdin = theirs
				out, err := cmd.CombinedOutput()
				theirs.Close()
				if err != nil {
					t.Errorf("%v: %s", err, out)
				}
				return string(out)
			}
			if without, with := run(""), run(asSemanode+` "$RUN" lock "`+tc.name+`" `); with != without || without == "" {
				t.Errorf("got\n%s\nwant, as without a lock,\n%s", with, without)
			}
		})
	}
}
