//go:build linux

// Package proc runs child processes that the suite can pause and kill.
package proc

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/semanode/sema/tests/conformance/internal/poll"
)

// Process is a child process that leads its own session, without a terminal. Signals go to its process group.
type Process struct {
	cmd  *exec.Cmd
	kill sync.Once
}

// Command returns a command for [Start]. Its environment has no Sema or OpenTelemetry settings, so that it cannot
// reach anything but the suite's own nodes.
func Command(path string, args ...string) *exec.Cmd {
	cmd := exec.Command(path, args...)
	cmd.Env = slices.DeleteFunc(os.Environ(), func(entry string) bool {
		return strings.HasPrefix(entry, "SEMA") || strings.HasPrefix(entry, "OTEL_")
	})
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Pdeathsig: syscall.SIGKILL}
	return cmd
}

// Start starts a [Command] and appends its standard error to a log file. The caller must call Kill.
func Start(cmd *exec.Cmd, logPath string) (*Process, error) {
	log, err := os.OpenFile(logPath, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return nil, err
	}
	defer log.Close()
	cmd.Stderr = log
	running.Lock()
	defer running.Unlock()
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	p := &Process{cmd: cmd}
	running.processes[p] = true
	return p, nil
}

// Kill sends SIGKILL and waits for the process to exit. It is idempotent. The process is reaped only here, so its ID
// cannot be reused earlier.
func (p *Process) Kill() {
	p.kill.Do(func() {
		_ = p.signal(syscall.SIGKILL) // it may have exited
		running.Lock()
		delete(running.processes, p)
		running.Unlock()
		_ = p.cmd.Wait()
	})
}

// Terminate sends SIGTERM and waits for the process to exit. If that fails, it kills the process.
func (p *Process) Terminate(ctx context.Context) error {
	defer p.Kill()
	return p.Stop(ctx)
}

// Stop sends SIGTERM and waits for the process to exit. Its output stays readable until Kill.
func (p *Process) Stop(ctx context.Context) error {
	if err := p.signal(syscall.SIGTERM); err != nil {
		return err
	}
	return p.awaitState(ctx, "Z (zombie)")
}

// Pause sends SIGSTOP and waits until the kernel reports the process as stopped.
func (p *Process) Pause(ctx context.Context) error {
	if err := p.signal(syscall.SIGSTOP); err != nil {
		return err
	}
	return p.awaitState(ctx, "T (stopped)")
}

func (p *Process) awaitState(ctx context.Context, state string) error {
	return poll.Until(ctx, func(context.Context) error {
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.cmd.Process.Pid))
		if err == nil && !bytes.Contains(status, []byte("\nState:\t"+state)) {
			return fmt.Errorf("process %d is not in state %s", p.cmd.Process.Pid, state)
		}
		return err
	})
}

// Resume continues a paused process.
func (p *Process) Resume() error { return p.signal(syscall.SIGCONT) }

// LimitOpenFiles lowers the process's limit on open files.
func (p *Process) LimitOpenFiles(limit uint64) error {
	return unix.Prlimit(p.cmd.Process.Pid, unix.RLIMIT_NOFILE, &unix.Rlimit{Cur: limit, Max: limit}, nil)
}

func (p *Process) signal(sig syscall.Signal) error { return syscall.Kill(-p.cmd.Process.Pid, sig) }
