//go:build unix

// Package proc runs the processes of a benchmark so that none outlives it. Each leads a process
// group, which is killed as a whole. On Linux the kernel kills the process if the benchmark dies.
package proc

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/semanode/sema/internal/lib/system/tuning"
)

// outputDelay is how long to wait for output after the process has exited. Its surviving children may
// keep the pipes open.
const outputDelay = 5 * time.Second

// Spec describes a process to run.
type Spec struct {
	Path string
	Args []string
	Dir  string
	// Env is added to the environment.
	Env []string
	// Stdin is the standard input of a process from Start, or nil.
	Stdin io.Reader
	// Stdout, if set, receives the standard output of a process from Start, which Ready, LogFile and
	// [Process.Output] then do not see.
	Stdout io.Writer
	// Ready is a substring of the line that the process prints when it is ready.
	Ready string
	// As is the user to run it as; nil for the current one.
	As *syscall.Credential
	// OnOrphan is the signal that the process gets if the benchmark dies, on Linux only. 0 means
	// SIGKILL.
	OnOrphan syscall.Signal
	// CPUs restricts a process from Start to these CPUs, on Linux only. If it is empty, the process inherits those of
	// the benchmark.
	CPUs []int
	// LogFile, if set, is a file to which all output of a process from Start is appended.
	LogFile string
}

// Process is a running process. Its methods are safe for concurrent use.
type Process struct {
	spec  Spec
	cmd   *exec.Cmd
	out   *output
	ended chan struct{}
	kill  func() error // runs once, since the process id may be reused later

	closeErr error // of the log file; set before ended is closed
}

// Start starts a process. The caller must call Kill or Stop.
func Start(spec Spec) (*Process, error) {
	cmd := exec.Command(spec.Path, spec.Args...)
	cmd.Dir = spec.Dir
	cmd.Stdin = spec.Stdin
	cmd.Env = append(os.Environ(), spec.Env...)
	cmd.SysProcAttr = attributes(spec)
	cmd.WaitDelay = outputDelay
	p := &Process{spec: spec, cmd: cmd, out: newOutput(spec.Ready), ended: make(chan struct{})}
	cmd.Stdout, cmd.Stderr = p.out, p.out
	if spec.Stdout != nil {
		cmd.Stdout = spec.Stdout
	}
	if err := p.out.copyTo(spec.LogFile); err != nil {
		return nil, err
	}
	err := withCPUs(spec.CPUs, func() error {
		return tuning.WithDefaultTimerSlack(cmd.Start) // measured programs set their own timer slack
	})
	if err != nil {
		return nil, errors.Join(fmt.Errorf("start %s: %w", filepath.Base(spec.Path), err), p.out.close())
	}
	p.kill = sync.OnceValue(func() error { return killGroup(cmd.Process.Pid) })
	go func() {
		defer close(p.ended)
		_ = cmd.Wait() // the exit status is in cmd.ProcessState
		p.closeErr = p.out.close()
	}()
	return p, nil
}

// Run runs a program to completion and returns its combined output.
func Run(ctx context.Context, spec Spec) (string, error) {
	cmd := exec.CommandContext(ctx, spec.Path, spec.Args...)
	cmd.Dir = spec.Dir
	cmd.Env = append(os.Environ(), spec.Env...)
	cmd.SysProcAttr = attributes(spec)
	cmd.Cancel = func() error { return killGroup(cmd.Process.Pid) }
	cmd.WaitDelay = outputDelay
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	err := tuning.WithDefaultTimerSlack(cmd.Start)
	if err == nil {
		err = cmd.Wait()
	}
	if err != nil {
		if ctx.Err() != nil {
			err = context.Cause(ctx)
		}
		return "", fmt.Errorf("%s: %w\n%s", filepath.Base(spec.Path), err, bytes.TrimSpace(out.Bytes()))
	}
	return strings.TrimSpace(out.String()), nil
}

// WaitReady waits until the process has printed its ready line.
func (p *Process) WaitReady(ctx context.Context) error {
	select {
	case <-p.out.ready:
		return nil
	case <-p.ended:
		return fmt.Errorf("%s exited (%v) before it was ready; last output:\n%s", filepath.Base(p.spec.Path),
			p.cmd.ProcessState, p.out.tail())
	case <-ctx.Done():
		return fmt.Errorf("%s is not ready: %w; last output:\n%s", filepath.Base(p.spec.Path), context.Cause(ctx), p.out.tail())
	}
}

// Pid returns the process ID, which may be reused after the process exits.
func (p *Process) Pid() int { return p.cmd.Process.Pid }

// Ended returns a channel that is closed when the process exits.
func (p *Process) Ended() <-chan struct{} { return p.ended }

// Err returns nil while the process runs. Afterwards it returns an error with the last lines of its
// output.
func (p *Process) Err() error {
	select {
	case <-p.ended:
		return fmt.Errorf("%s exited (%v); last output:\n%s", filepath.Base(p.spec.Path), p.cmd.ProcessState, p.out.tail())
	default:
		return nil
	}
}

// Output returns the last lines that the process has printed.
func (p *Process) Output() string { return p.out.tail() }

// Signal sends a signal to the process, but not to its group. It returns nil if the process has already
// exited.
func (p *Process) Signal(sig syscall.Signal) error {
	if err := p.cmd.Process.Signal(sig); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return err
	}
	return nil
}

// Kill kills the process and its group, and waits for the process to exit. It is idempotent.
func (p *Process) Kill() error {
	err := p.kill()
	<-p.ended
	return errors.Join(err, p.closeErr)
}

// Stop sends sig and waits for the process to exit. If that takes longer than within, Stop kills it.
func (p *Process) Stop(sig syscall.Signal, within time.Duration) error {
	err := p.Signal(sig)
	timeout := time.NewTimer(within)
	defer timeout.Stop()
	select {
	case <-p.ended:
	case <-timeout.C:
	}
	return errors.Join(err, p.Kill())
}

func killGroup(pid int) error {
	if err := syscall.Kill(-pid, syscall.SIGKILL); err != nil && !errors.Is(err, syscall.ESRCH) {
		return fmt.Errorf("kill process group %d: %w", pid, err)
	}
	return nil
}
