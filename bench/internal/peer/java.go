//go:build unix

package peer

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/semanode/sema/bench/internal/proc"
)

// javaBuild is the output of "make bench-java", relative to the bench directory.
const javaBuild = "../java/bench/target"

const javaMain = "io.github.semanode.bench.Main"

// java returns a JVM from $JAVA_HOME or $PATH, with the classes and libraries of java/bench.
func java(args ...string) proc.Spec {
	path := "java"
	if home := os.Getenv("JAVA_HOME"); home != "" {
		path = filepath.Join(home, "bin", "java")
	}
	return proc.Spec{Path: path, Args: args, Env: []string{"CLASSPATH=" + javaBuild + "/classes:" + javaBuild + "/lib/*"}}
}

// JavaVersions returns the command that prints the versions of Java and of the lock libraries.
func JavaVersions() proc.Spec { return java(javaMain, "--version") }

// JavaClient is a JVM with one client of a peer. The class Main in java/bench describes its commands.
type JavaClient struct {
	process   *proc.Process
	commands  *os.File
	responses *os.File
	lines     *bufio.Scanner
}

// StartJavaClient starts a JVM with additional flags, and verifies that its client provides mutual exclusion.
// The caller must call Stop.
func StartJavaClient(ctx context.Context, target Target, flags []string) (*JavaClient, error) {
	stdin, commands, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer stdin.Close() // the process has its own copy
	responses, stdout, err := os.Pipe()
	if err != nil {
		return nil, errors.Join(err, commands.Close())
	}
	spec := java(slices.Concat(flags, []string{javaMain, target.System}, target.Endpoints)...)
	spec.Stdin = stdin
	spec.Stdout = stdout
	process, err := proc.Start(spec)
	_ = stdout.Close() // responses now ends when the process exits
	if err != nil {
		return nil, errors.Join(err, commands.Close(), responses.Close())
	}
	c := &JavaClient{process: process, commands: commands, responses: responses, lines: bufio.NewScanner(responses)}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	if err := c.Call(ctx, nil, "check"); err != nil {
		return nil, errors.Join(err, c.Stop())
	}
	return c, nil
}

// Pid returns the process ID of the JVM.
func (c *JavaClient) Pid() int { return c.process.Pid() }

// Call runs a command and decodes its response into result, which may be nil. If the command fails or ctx
// ends, Call kills the JVM, and later calls fail too.
func (c *JavaClient) Call(ctx context.Context, result any, command ...any) error {
	stop := context.AfterFunc(ctx, func() { _ = c.process.Kill() }) // the Kill below returns its error
	defer stop()
	if _, err := fmt.Fprintln(c.commands, command...); err != nil {
		return errors.Join(err, c.process.Kill())
	}
	for c.lines.Scan() {
		if strings.HasPrefix(c.lines.Text(), "{") { // the JVM's own logs go to the same output
			return json.Unmarshal(c.lines.Bytes(), &result)
		}
	}
	killErr := c.process.Kill()
	return fmt.Errorf("command %v: %w", command, errors.Join(ctx.Err(), c.lines.Err(), killErr, c.process.Err()))
}

// Stop lets the JVM exit normally, so that a profiler can write its results.
func (c *JavaClient) Stop() error {
	return errors.Join(c.process.Stop(syscall.SIGTERM, stopTimeout), c.commands.Close(), c.responses.Close())
}
