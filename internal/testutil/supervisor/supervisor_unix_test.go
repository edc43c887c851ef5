//go:build unix

package supervisor

import (
	"bufio"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/semanode/sema/internal/testutil"
)

// scriptEnv makes the test binary play a package whose tests run a script.
const scriptEnv = "SEMA_TEST_SCRIPT"

func TestMain(m *testing.M) {
	if ancestors, ok := os.LookupEnv(depthEnv); ok {
		printDepth(ancestors)
		return
	}
	if script := os.Getenv(scriptEnv); script != "" {
		Isolate()
		runScript(script)
	}
	if signal.Ignored(syscall.SIGINT) { // as in a background job; children do not inherit a handler
		signal.Notify(make(chan os.Signal, 1), syscall.SIGINT)
	}
	m.Run()
}

// runScript starts the script in another session, and exits with code 7 when stdin is closed.
func runScript(script string) {
	if syscall.Getpgrp() != os.Getpid() {
		panic("the tests share the process group of their caller")
	}
	cmd := exec.Command("sh", "-c", script)
	cmd.Stdout = os.Stdout
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := cmd.Start(); err != nil {
		panic(err)
	}
	_, _ = io.Copy(io.Discard, os.Stdin)
	os.Exit(7)
}

func TestNoProcessOutlivesSupervisor(t *testing.T) {
	testutil.Slow(t)
	skipInDebugBuild(t)
	const (
		stubborn  = `trap '' HUP INT TERM; env -i /bin/sh -c 'echo ready; sleep 120; :'; :`
		suspended = `sleep 120 & kill -STOP $!; echo ready; wait`
		orphan    = `(sleep 120 &); echo ready`
	)
	for _, tc := range []struct {
		name, script string
		signal       syscall.Signal // if zero, the tests exit
		code         int
		hasOrphans   bool
	}{
		{"ignored signals", stubborn, syscall.SIGINT, 130, false},
		{"suspended process", suspended, syscall.SIGTERM, 143, false},
		{"orphan at an interrupt", orphan, syscall.SIGINT, 130, true},
		{"exit", stubborn, 0, 7, true},
		{"goroutine dump", stubborn, syscall.SIGQUIT, 2, true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			if tc.hasOrphans && runtime.GOOS != "linux" {
				t.Skip("only Linux can adopt orphans")
			}
			reader, writer, err := os.Pipe()
			testutil.Must(t, err)
			defer reader.Close()
			cmd := exec.Command(os.Args[0])
			cmd.Env = slices.DeleteFunc(os.Environ(), func(entry string) bool { return strings.HasPrefix(entry, supervisedEnv) })
			cmd.Env = append(cmd.Env, scriptEnv+"="+tc.script, "GOTRACEBACK=single", "GORACE=atexit_sleep_ms=0")
			cmd.Stdout = writer
			stdin, err := cmd.StdinPipe()
			testutil.Must(t, err)
			testutil.Must(t, cmd.Start())
			writer.Close()
			out := bufio.NewReader(reader)
			if line, err := out.ReadString('\n'); line != "ready\n" {
				t.Fatalf("the script printed %q: %v", line, err)
			}

			if tc.signal == 0 {
				testutil.Must(t, stdin.Close())
			} else {
				testutil.Must(t, cmd.Process.Signal(tc.signal))
			}
			closed := make(chan error, 1)
			go func() {
				_, err := io.Copy(io.Discard, out) // every process has the pipe open until it exits
				closed <- err
			}()
			testutil.Must(t, testutil.Receive(t, "the exit of all processes", closed))
			_ = cmd.Wait() // reports the exit code
			if code := cmd.ProcessState.ExitCode(); code != tc.code {
				t.Errorf("exit code %d, want %d", code, tc.code)
			}
		})
	}
}
