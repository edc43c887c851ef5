// Package child runs the command of "semanode lock", and stops all of its processes before the lock can expire.
//
// It forwards signals, and passes on the terminal so that the command behaves as it would under a shell.
package child

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/semanode/sema/cmd/semanode/internal/exit"
	"github.com/semanode/sema/cmd/semanode/internal/output"
)

// command is a program that may run only while a hold lasts. That it is stopped in time is promised
// of its whole process group, as its children do its work, too.
type Command struct {
	Path     string   // as lookUp found it
	Args     []string // args[0] is what it was called by
	Env      []string
	Files    []uintptr         // its stdin, stdout and stderr
	WindDown time.Duration     // how long before the deadline it is told to stop
	Report   func(line string) // tells people

	// started is set by run once the program has been executed.
	Started bool
	// ctrlC is set by run if SIGINT from the terminal ended the command.
	CtrlC bool
}

// holdLease says for how long a command may run.
type Lease interface {
	// Context ends when the command must be stopped.
	Context() context.Context
	// Deadline is when somebody else may get the hold: the command must have ended by then.
	Deadline() time.Time
}

// outcome is how a command ended.
type Outcome struct {
	Code      int  // as a shell tells it: its own, or 128+n if signal n ended it
	Lost      bool // the lease ended before the last process of its group did
	Survivors bool // processes of its group are still there, although they were killed
}

// killAt is when to send SIGKILL to processes that were sent SIGTERM at began: after three quarters of
// the wind-down. The last quarter is for the kernel to end them, and for this process to see that they
// have ended. It has to be over by the deadline, so processes that are told late get less time, or none.
func (c *Command) KillAt(began, deadline time.Time) time.Time {
	return earlier(began.Add(c.WindDown*3/4), deadline.Add(-c.WindDown/4))
}

// giveUpAt is when to stop waiting for killed processes. SIGKILL takes effect only when a process
// returns from the kernel, where it may wait for a disk or a network that does not answer.
func (c *Command) giveUpAt(began, deadline time.Time) time.Time {
	killed := c.KillAt(began, deadline)
	if killed.Before(began) {
		killed = began
	}
	return killed.Add(max(c.WindDown/4, time.Second))
}

// grace is how long processes that outlive the command may take to end by themselves, before they are
// sent SIGTERM. One example is the tee at the end of a pipeline, which still writes.
func (c *Command) grace() time.Duration { return min(c.WindDown/4, time.Second) }

// lookEvery is how often to check whether a group that is being stopped has ended.
func (c *Command) lookEvery() time.Duration {
	return min(max(c.WindDown/100, time.Millisecond), 20*time.Millisecond)
}

func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}

// lookUp finds a program as a shell does. Its error has the shell's exit code.
func LookPath(name string) (path string, err error) {
	path, err = exec.LookPath(name)
	if err != nil {
		return "", notStarted(name, err)
	}
	return path, nil
}

// notStarted is the error of a program that could not be started.
func notStarted(name string, err error) error {
	var lookUp *exec.Error // both types repeat the name in their text
	if errors.As(err, &lookUp) {
		err = lookUp.Err
	}
	var path *fs.PathError
	if errors.As(err, &path) {
		err = path.Err
	}
	if errors.Is(err, exec.ErrNotFound) || errors.Is(err, fs.ErrNotExist) {
		return &exit.Error{Code: exit.NotFound, Err: fmt.Errorf("%s: %w%s", name, err, notProgram(name))}
	}
	return &exit.Error{Code: exit.NotExecutable, Err: fmt.Errorf("cannot execute %s: %w", name, err)}
}

// notProgram returns what to append to the error about a missing program, if it is something that only a
// shell understands, such as a builtin or "a && b".
func notProgram(name string) string {
	shells := strings.Fields(". [[ alias bg cd command eval exec export fg function if for set shopt source trap ulimit umask unset until wait while")
	switch {
	case strings.ContainsAny(name, " =;&|<>(){}") || slices.Contains(shells, name):
		return "; to use shell syntax or builtins, run sh -c 'COMMANDS'"
	case output.DashHint(name) != "":
		return "; " + output.DashHint(name)
	}
	return ""
}

// withEnv returns env with more entries, each "KEY=value". They replace entries of the same key: with
// two of them, some programs would take the first and others the last.
func SetEnv(env []string, more ...string) []string {
	env = slices.DeleteFunc(slices.Clone(env), func(old string) bool {
		return slices.ContainsFunc(more, func(entry string) bool {
			key, _, _ := strings.Cut(entry, "=")
			return strings.HasPrefix(old, key+"=")
		})
	})
	return append(env, more...)
}
