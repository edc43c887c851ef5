package compat_test

import (
	"bytes"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema/internal/testutil"
)

// start starts a program and waits until it writes a line to stdout, as serve does when the
// node is ready.
func start(t *testing.T, program string, args ...string) *testutil.Process {
	t.Helper()
	p := launch(t, program, args...)
	p.AwaitOutput()
	return p
}

func launch(t *testing.T, program string, args ...string) *testutil.Process {
	t.Helper()
	return testutil.Start(t, exec.Command(program, args...))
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

// waitTimeout is how long a test waits for a call or a program before it fails. It is far longer than needed, as
// the machine may be busy.
const waitTimeout = 2 * time.Minute
