// Package dockertest runs the container image in tests, with the docker command and whatever
// engine it reaches: "deploy/with-docker go test ./..." gives it one.
package dockertest

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"
)

// Need calls [Missing] unless a Docker engine answers and these programs are installed.
func Need(t testing.TB, programs ...string) {
	t.Helper()
	if out, err := exec.CommandContext(t.Context(), "docker", "version").CombinedOutput(); err != nil {
		Missing(t, fmt.Sprintf("no Docker engine: try deploy/with-docker: %v\n%s", err, out))
	}
	for _, program := range programs {
		if _, err := exec.LookPath(program); err != nil {
			Missing(t, err.Error()+": see .ci/run for how to install it")
		}
	}
}

// Missing skips a test for which this machine lacks something. With $SEMA_REQUIRE_DOCKER it fails.
func Missing(t testing.TB, what string) {
	t.Helper()
	if os.Getenv("SEMA_REQUIRE_DOCKER") != "" {
		t.Fatal(what)
	}
	t.Skip(what)
}

const tag = "semanode:test"

var image = sync.OnceValue(func() error {
	out, err := exec.Command("make", "-C", "../..", "image", "TAG="+tag).CombinedOutput()
	if err != nil {
		return fmt.Errorf("make image: %w\n%s", err, out)
	}
	return nil
})

// Image returns the name of an image of this checkout, which it makes on the first call. Packages
// that call it are two directories below the root.
func Image(t testing.TB) string {
	t.Helper()
	Need(t)
	if err := image(); err != nil {
		t.Fatal(err)
	}
	return tag
}

// Docker runs the docker command and returns what it prints. The test fails if the command does.
func Docker(t testing.TB, args ...string) string {
	t.Helper()
	out, err := Try(t, args...)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// Try is [Docker] for commands that may fail: the error has what they wrote to stderr.
func Try(t testing.TB, args ...string) (string, error) {
	t.Helper()
	var stdout, stderr bytes.Buffer
	cmd := exec.Command("docker", args...) // not with the test's context, which has ended when cleanups run
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	if err := cmd.Run(); err != nil {
		return strings.TrimSpace(stdout.String()), fmt.Errorf("docker %s: %w\n%s", strings.Join(args, " "), err, stderr.Bytes())
	}
	return strings.TrimSpace(stdout.String()), nil
}

// Until calls a function until it returns nil. The test fails with its last error if that takes
// longer than a minute.
func Until(t testing.TB, f func() error) {
	t.Helper()
	deadline := time.Now().Add(time.Minute)
	for {
		err := f()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.Fatal(err)
		}
		time.Sleep(100 * time.Millisecond) // Docker has no event for what programs in it know
	}
}
