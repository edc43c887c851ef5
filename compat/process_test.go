package compat_test

import (
	"bytes"
	"context"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema/internal/testutil"
)

// process is a running semanode.
type process struct {
	t      *testing.T
	cmd    *exec.Cmd
	stderr testutil.Buffer
	wrote  chan struct{} // closed when it has written to stdout or exited
	ended  chan struct{}
}

// start starts a program and waits until it writes a line to stdout, as serve does when the
// node is ready.
func start(t *testing.T, program string, args ...string) *process {
	t.Helper()
	p := launch(t, program, args...)
	p.ready()
	return p
}

func launch(t *testing.T, program string, args ...string) *process {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	if end, ok := t.Deadline(); ok { // no process may outlive the test binary's deadline
		ctx, cancel = context.WithDeadline(context.Background(), end.Add(-5*time.Second))
	}
	p := &process{t: t, cmd: exec.CommandContext(ctx, program, args...), wrote: make(chan struct{}), ended: make(chan struct{})}
	stdout, err := p.cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	p.cmd.Stderr = &p.stderr
	if err := p.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() {
		_, _ = stdout.Read(make([]byte, 4096))
		close(p.wrote)
		_, _ = io.Copy(io.Discard, stdout)
		_ = p.cmd.Wait() // callers check the output instead
		close(p.ended)
	}()
	t.Cleanup(func() {
		cancel()
		<-p.ended
		if t.Failed() {
			t.Logf("%s:\n%s", p.cmd, p.stderr.String())
		}
	})
	return p
}

// ready waits until the process has written to stdout.
func (p *process) ready() {
	p.t.Helper()
	<-p.wrote
	if !p.running() {
		p.t.Fatalf("%s exited before it was ready", p.cmd)
	}
}

func (p *process) running() bool {
	select {
	case <-p.ended:
		return false
	default:
		return true
	}
}

// stop sends a signal and waits for the process to exit.
func (p *process) stop(signal os.Signal) {
	_ = p.cmd.Process.Signal(signal) // fails if it has already exited
	<-p.ended
}

// command runs a program to completion and returns its standard output.
func command(t *testing.T, program string, args ...string) string {
	t.Helper()
	cmd := exec.Command(program, args...)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, stderr.String())
	}
	return strings.TrimSpace(string(out))
}

// run runs a program that may fail, and returns its exit code and standard output.
func run(t *testing.T, program string, args ...string) (code int, stdout []byte) {
	t.Helper()
	cmd := exec.Command(program, args...)
	stdout, err := cmd.Output()
	if cmd.ProcessState == nil {
		t.Fatalf("%s: %v", cmd, err)
	}
	return cmd.ProcessState.ExitCode(), stdout
}

// waitTimeout is how long a test waits for anything before it fails. It is far longer than needed, as
// the machine may be busy.
const waitTimeout = 2 * time.Minute
