// Package dockertest runs the container image in tests. It uses the docker command and the engine that
// it is configured for. "deploy/with-docker go test ./..." provides a temporary engine.
package dockertest

import (
	"bytes"
	"fmt"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/semanode/sema/internal/testutil"
)

// Need calls [testutil.Missing] unless a Docker engine is reachable and the given programs are
// installed. It skips the test in -short mode.
func Need(t testing.TB, programs ...string) {
	t.Helper()
	testutil.Slow(t)
	if out, err := exec.CommandContext(t.Context(), "docker", "version").CombinedOutput(); err != nil {
		testutil.Missing(t, "DOCKER", "no Docker engine: try deploy/with-docker: %v\n%s", err, out)
	}
	for _, program := range programs {
		if _, err := exec.LookPath(program); err != nil {
			testutil.Missing(t, "DOCKER", "%v: .ci/setup installs it", err)
		}
	}
}

const tag = "semanode:test"

var image = sync.OnceValue(func() error {
	out, err := exec.Command("make", "-C", "../..", "image", "TAG="+tag).CombinedOutput()
	if err != nil {
		return fmt.Errorf("make image: %w\n%s", err, out)
	}
	return nil
})

// Image returns the name of an image of this checkout, and builds it on the first call. The calling
// package must be two directories below the repository root.
func Image(t testing.TB) string {
	t.Helper()
	Need(t)
	if err := image(); err != nil {
		t.Fatal(err)
	}
	return tag
}

// Docker runs the docker command and returns its standard output. It fails the test if the command
// fails.
func Docker(t testing.TB, args ...string) string {
	t.Helper()
	out, err := Try(t, args...)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// Try is like [Docker] but returns an error, which includes the command's standard error.
func Try(t testing.TB, args ...string) (string, error) {
	t.Helper()
	var stdout, stderr bytes.Buffer
	cmd := exec.Command("docker", args...) // the test's context is already canceled when cleanup functions run
	cmd.Stdout = &stdout
	cmd.Stderr = &stderr
	if err := cmd.Run(); err != nil {
		return strings.TrimSpace(stdout.String()), fmt.Errorf("docker %s: %w\n%s", strings.Join(args, " "), err, stderr.Bytes())
	}
	return strings.TrimSpace(stdout.String()), nil
}

// Until polls f until it returns nil. After a minute, it fails the test with the last error. It polls
// less often than [testutil.Eventually], because most checks start a process.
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
		time.Sleep(100 * time.Millisecond)
	}
}
