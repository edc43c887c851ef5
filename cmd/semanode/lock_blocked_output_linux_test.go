//go:build linux

package main

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/semanode/sema/internal/testutil"
)

// fullPipeWriter returns the writing end of a full pipe. Its reader exists but does not read, like
// a pager, or a terminal after Ctrl-S.
func fullPipeWriter(t testing.TB) (theirs *os.File) {
	t.Helper()
	reader, theirs := pipe(t)
	t.Cleanup(func() { reader.Close() }) // also keeps the garbage collector from closing it earlier
	fd := int(theirs.Fd())
	if err := syscall.SetNonblock(fd, true); err != nil {
		t.Fatal(err)
	}
	for _, n := range []int{4096, 1} {
		for {
			if _, err := syscall.Write(fd, make([]byte, n)); err != nil {
				break
			}
		}
	}
	if err := syscall.SetNonblock(fd, false); err != nil {
		t.Fatal(err)
	}
	return theirs
}

// A command that ignores SIGTERM is killed even if the runner's stderr stays blocked.
func TestCommandIsKilledWithBlockedStderr(t *testing.T) {
	t.Parallel()
	theirs := fullPipeWriter(t)
	r := startRunnerWith(t, theirs, killSoon, "sh", "-c", "trap '' TERM; echo pid $$; echo ready; exec sleep 120")
	theirs.Close()
	r.waitForStdout("ready\n")
	r.loseLock()
	if got := r.result(); got.code != 137 {
		t.Errorf("exit code is %d, want 137", got.code)
	}
	r.wantGone()
}

// A command starts when the lock is granted, even if the progress messages are blocked.
func TestCommandStartsWithBlockedStderr(t *testing.T) {
	t.Parallel()
	l := startLocks(t)
	theirs := fullPipeWriter(t)
	childStdin, stdin := pipe(t)
	defer stdin.Close()
	held := l.acquire("a")
	file := filepath.Join(t.TempDir(), "file")
	p, err := os.StartProcess(os.Args[0], []string{os.Args[0], "lock", "a", "--endpoints", l.endpoints, "--", "sh", "-c", `echo x >"$1"`, "sh", file},
		&os.ProcAttr{Env: append(os.Environ(), asSemanode), Files: []*os.File{childStdin, os.Stdout, theirs}})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = p.Kill(); _, _ = p.Wait() }()
	theirs.Close()
	l.waiting("a", 1)
	if _, err := l.ReleaseToken(testContext(t), "a", held.Token); err != nil {
		t.Fatal(err)
	}
	testutil.Until(t, "the command has started", func() bool { _, err := os.Stat(file); return err == nil })
}

// Background processes of a shell script ignore SIGINT. That also holds for a command under a lock.
func TestIgnoredInterruptStaysIgnored(t *testing.T) {
	t.Parallel()
	l := startLocks(t)
	p := l.lockVia([]string{"sh", "-c", `trap "" INT; exec "$@"`, "sh"}, "a", nil, waitForFile+"exit 4")
	p.waitForStdout("ready\n")
	p.signal(syscall.SIGINT)
	p.createFile()
	if got := p.result(); got.code != 4 {
		t.Errorf("exit code is %d, want 4; output: %q %q", got.code, got.stdout, got.stderr)
	}
}
