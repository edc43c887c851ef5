//go:build linux

package main

import (
	"bufio"
	"context"
	"io"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"

	"github.com/semanode/sema/tests/conformance/protocol"
)

// Exit codes of "semanode lock".
const (
	exitNotAcquired = 75
	exitLost        = 76
	exitDeadlock    = 77
	exitTerminated  = 128 + int(syscall.SIGTERM)
)

type cli struct {
	semanode, self string           // paths of the executables
	open           protocol.Command // the connection settings
	warnings       bool             // see protocol.WarningsEnv
}

// Close implements [protocol.Client].
func (cli) Close() error { return nil }

// Run implements [protocol.Client].
func (c cli) Run(ctx context.Context, a *protocol.Acquisition) protocol.Event {
	var stderr strings.Builder
	cmd := exec.Command(c.semanode, c.args(a.Command)...)
	if c.open.AccessToken != "" {
		cmd.Env = append(os.Environ(), "SEMANODE_AUTH_TOKEN="+c.open.AccessToken)
	}
	if c.open.TokenFile != "" {
		cmd.Env = append(os.Environ(), "SEMANODE_TOKEN_FILE="+c.open.TokenFile)
	}
	cmd.Stderr = &stderr
	if c.warnings {
		cmd.Stderr = io.MultiWriter(&stderr, os.Stderr)
	}
	stdin, err := cmd.StdinPipe()
	if err != nil {
		return failed(err)
	}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return failed(err)
	}
	if err := cmd.Start(); err != nil {
		return failed(err)
	}
	defer context.AfterFunc(ctx, func() { _ = cmd.Process.Signal(syscall.SIGTERM) })()
	go func() {
		<-a.Leave
		_ = stdin.Close()
	}()

	last := followBlock(bufio.NewReader(stdout), a)
	_ = cmd.Wait() // the exit status is in cmd.ProcessState
	ended := protocol.Event{Outcome: outcome(cmd.ProcessState), Confirmed: last, At: last, Error: stderr.String()}
	switch {
	case ended.Outcome == protocol.Lost:
		ended.Reason = reason(ended.Error)
		a.Lost()
	case last == 0 && cmd.ProcessState.ExitCode() == exitTerminated && stderr.Len() == 0:
		// If semanode itself is interrupted, it prints a message. Without one, the exit code is the command's.
		ended.Outcome = protocol.Aborted
	}
	return ended
}

func (c cli) args(cmd protocol.Command) []string {
	args := []string{
		"lock", cmd.Name, "--quiet=" + strconv.FormatBool(!c.warnings),
		"--endpoints", strings.Join(c.open.Endpoints, ","),
	}
	if cmd.Resume != 0 {
		args = append(args, "--resume", strconv.FormatUint(cmd.Resume, 10))
	} else {
		args = append(args, "--owner", cmd.Owner, "--timeout", cmd.TTL.Duration().String())
	}
	if c.open.CA != "" {
		args = append(args, "--tls-ca", c.open.CA)
	}
	if c.open.Cert != "" {
		args = append(args, "--tls-cert", c.open.Cert, "--tls-key", c.open.Cert)
	}
	if c.open.ServerName != "" {
		args = append(args, "--tls-server-name", c.open.ServerName)
	}
	if cmd.Wait != nil {
		args = append(args, "--wait", cmd.Wait.Duration().String())
	}
	if cmd.WindDown != 0 {
		args = append(args, "--wind-down", cmd.WindDown.Duration().String())
	}
	if cmd.Permits != 0 {
		args = append(args, "--permits", strconv.Itoa(cmd.Permits))
	}
	if cmd.AtLeast != 0 {
		args = append(args, "--at-least", cmd.AtLeast.Duration().String())
	}
	if cmd.AtMost != 0 {
		args = append(args, "--at-most", cmd.AtMost.Duration().String())
	}
	for _, member := range cmd.OneOf {
		args = append(args, "--one-of", member)
	}
	for _, part := range cmd.Also {
		args = append(args, "--also", part.Name)
		if part.Permits != 0 {
			args = append(args, "--permits", strconv.Itoa(part.Permits))
		}
	}
	args = append(args, "--", c.self, blockArg, string(cmd.Block), cmd.Interval().String())
	if cmd.Block == protocol.BlockReentering {
		args = append(args, c.semanode, "lock", cmd.Name, "--endpoints", strings.Join(c.open.Endpoints, ","), "--", "true")
	}
	return args
}

func outcome(state *os.ProcessState) protocol.Outcome {
	if state.Sys().(syscall.WaitStatus).Signal() == syscall.SIGTERM { // before it installed its signal handler
		return protocol.Canceled
	}
	switch state.ExitCode() {
	case 0:
		return protocol.Released
	case exitNotAcquired:
		return protocol.Busy
	case exitLost:
		return protocol.Lost
	case exitTerminated:
		return protocol.Canceled
	}
	return protocol.Failed
}

// reason reads the cause of a loss from the error message, because the exit code is the same for all causes.
func reason(message string) protocol.Reason {
	switch {
	case strings.Contains(message, "maximum hold time"):
		return protocol.Maximum
	case strings.Contains(message, "revoked"):
		return protocol.Revoked
	}
	return ""
}

func failed(err error) protocol.Event {
	return protocol.Event{Outcome: protocol.Failed, Error: err.Error()}
}
