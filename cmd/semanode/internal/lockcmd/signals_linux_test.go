package lockcmd

import (
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"testing"

	"github.com/semanode/sema/cmd/semanode/internal/child"
	"github.com/semanode/sema/cmd/semanode/internal/exit"
)

// Package child reads a table inside the Go runtime to learn which signals were ignored when the process started. If
// this test fails after a Go upgrade, adapt child/runtime_table_linux.go to the new runtime. The test lives here to
// avoid linking another test binary.
func TestIgnoredSignalsAreDetected(t *testing.T) {
	const inSubprocess = "SEMA_TEST_IGNORED_SIGNALS"
	if os.Getenv(inSubprocess) == "" {
		t.Parallel()
		cmd := exec.Command("/bin/sh", "-c", `trap "" HUP PIPE USR1 TERM; exec "$@"`, "sh", os.Args[0], "-test.run=^"+t.Name()+"$")
		cmd.Env = append(os.Environ(), inSubprocess+"=1", "GORACE=atexit_sleep_ms=0")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("subprocess: %v\n%s", err, out)
		}
		return
	}
	ctx, stop := exit.WithInterrupt(t.Context())
	defer stop()
	_, release := child.TakeSignals(ctx)
	defer release()
	for sig, want := range map[syscall.Signal]bool{
		syscall.SIGHUP:  true, // known without the table
		syscall.SIGPIPE: true,
		syscall.SIGUSR1: true,
		syscall.SIGTERM: true,
		syscall.SIGUSR2: false,
		syscall.SIGALRM: false,
	} {
		if got := signal.Ignored(sig); got != want {
			t.Errorf("signal %q ignored: got %v, want %v", sig, got, want)
		}
	}
}
