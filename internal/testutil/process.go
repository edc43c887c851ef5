package testutil

import (
	"os"
	"os/exec"
	"sync"
	"testing"
	"time"
)

// Process is a program that a test has started.
type Process struct {
	Cmd    *exec.Cmd
	Stderr Buffer

	t      *testing.T
	stdout signalingBuffer
	exited chan struct{}
}

// Start starts cmd and captures its output, which it logs if the test fails. It kills the process when the test ends,
// or shortly before the test binary times out.
func Start(t *testing.T, cmd *exec.Cmd) *Process {
	t.Helper()
	p := &Process{Cmd: cmd, t: t, stdout: signalingBuffer{written: make(chan struct{})}, exited: make(chan struct{})}
	cmd.Stdout = &p.stdout
	cmd.Stderr = &p.Stderr
	Must(t, cmd.Start())
	go func() {
		_ = cmd.Wait() // callers check Cmd.ProcessState or the output
		close(p.exited)
	}()
	if end, ok := t.Deadline(); ok { // a timeout runs no cleanup functions
		timer := time.AfterFunc(time.Until(end)-5*time.Second, func() { p.Stop(os.Kill) })
		t.Cleanup(func() { timer.Stop() })
	}
	t.Cleanup(func() {
		p.Stop(os.Kill)
		if t.Failed() {
			t.Logf("%s:\n%s%s", cmd, p.stdout.buffer.String(), p.Stderr.String())
		}
	})
	return p
}

// AwaitOutput waits until the process has written to stdout, as a node does when it is ready. It fails the test if
// the process has exited.
func (p *Process) AwaitOutput() {
	p.t.Helper()
	select {
	case <-p.stdout.written:
	case <-p.exited:
	}
	if !p.Running() {
		p.t.Fatalf("%s exited before it was ready", p.Cmd)
	}
}

// Running reports whether the process is still running. Once it returns false, Cmd.ProcessState is valid.
func (p *Process) Running() bool {
	select {
	case <-p.exited:
		return false
	default:
		return true
	}
}

// Stop sends a signal and waits for the process to exit.
func (p *Process) Stop(signal os.Signal) {
	_ = p.Cmd.Process.Signal(signal) // fails if it has already exited
	<-p.exited
}

// signalingBuffer closes written at the first write.
type signalingBuffer struct {
	buffer  Buffer
	once    sync.Once
	written chan struct{}
}

func (b *signalingBuffer) Write(data []byte) (int, error) {
	defer b.once.Do(func() { close(b.written) })
	return b.buffer.Write(data)
}
