//go:build unix

package main

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/semanode/sema/internal/testutil"
)

// Each program waits for the lock "job" without a time limit, and then acquires it again and again, which gives the
// TypeScript client time to open its stream.
const (
	pythonWaiter = `import semanode
client = semanode.Client()
for _ in range(20):
    with client.lock("job", owner="python"):
        print("held")`
	typeScriptWaiter = `import { Client } from "semanode";
const client = new Client({ owner: "typescript" });
for (let i = 0; i < 20; i++) await client.withLock("job", () => console.log("held"));`
)

// buildTypeScript builds the package unless it is up to date, and returns its directory.
func buildTypeScript(t *testing.T) string {
	t.Helper()
	if out, err := exec.CommandContext(t.Context(), "../../.ci/build", "typescript").CombinedOutput(); err != nil {
		t.Fatalf("building the TypeScript client: %v\n%s", err, out)
	}
	return filepath.Join("..", "..", "typescript")
}

// startWaiter starts a client program in dir, and returns a function that waits for its standard output. Clients
// log warnings during an outage, so the standard error appears only in the error of a program that has failed.
func startWaiter(t *testing.T, endpoint, dir, program string, args ...string) func() (string, error) {
	t.Helper()
	var stdout, stderr testutil.Buffer
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "SEMANODE_ENDPOINTS="+endpoint)
	cmd.Stdout = &stdout
	cmd.Stderr = &stderr
	must(t, cmd.Start())
	wait := sync.OnceValues(func() (string, error) {
		hung := time.AfterFunc(testutil.Timeout, func() { _ = cmd.Process.Kill() })
		defer hung.Stop()
		if err := cmd.Wait(); err != nil {
			return stdout.String(), fmt.Errorf("%w\n%s", err, stderr.String())
		}
		return stdout.String(), nil
	})
	t.Cleanup(func() {
		_ = cmd.Process.Kill() // it has usually exited
		if out, _ := wait(); t.Failed() {
			t.Logf("%s: %v\nstdout:\n%sstderr:\n%s", program, cmd.ProcessState, out, stderr.String())
		}
	})
	return wait
}

func TestClientsBehindDocumentedProxies(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	python := cmp.Or(os.Getenv("SEMA_PYTHON"), "python3")
	needPrograms(t, python, "node", "npm", "flock")
	built := buildTypeScript(t)
	startPython := func(t *testing.T, proxy httpEndpoint) func() (string, error) {
		return startWaiter(t, proxy.addr, filepath.Join("..", "..", "python"), python, "-Bc", pythonWaiter)
	}
	startTypeScript := func(t *testing.T, proxy httpEndpoint) func() (string, error) {
		return startWaiter(t, proxy.addr, built, "node", "--input-type=module", "-e", typeScriptWaiter)
	}

	for _, program := range []string{"nginx", "haproxy"} {
		t.Run(program, func(t *testing.T) {
			proxy, grpcAddr := startProxy(t, program, startUpstream(t))
			startGo := func(owner string) *process {
				return start(t, "lock", "--endpoints", grpcAddr, "--owner", owner, "job", "--", "echo", "held")
			}
			release := proxy.acquire("job")
			gone := startGo("gone")
			proxy.awaitQueue("job", "gone")
			gone.kill()
			goWaiter := startGo("go")
			proxy.awaitQueue("job", "go")
			waiters := []func() (string, error){startPython(t, proxy)}
			proxy.awaitQueue("job", "go", "python")
			waiters = append(waiters, startTypeScript(t, proxy))
			proxy.awaitQueue("job", "go", "python", "typescript")

			proxy.expect(200, "/v1/release", release)
			if r := goWaiter.result(); r.code != 0 || r.stdout != "held\n" {
				t.Errorf("the Go waiter exited with code %d and the output %q", r.code, r.stdout)
			}
			for _, wait := range waiters {
				out, err := wait()
				must(t, err)
				expectContains(t, out, "held")
			}
			proxy.acquire("job")
		})
	}

	t.Run("only HTTP2", func(t *testing.T) {
		proxy, _ := startProxy(t, "haproxy", startUpstream(t), "use_backend sema_grpc if", "default_backend sema_grpc #")
		for _, wait := range []func() (string, error){startPython(t, proxy), startTypeScript(t, proxy)} {
			out, err := wait()
			if err == nil {
				t.Fatalf("the program succeeded with the output %q", out)
			}
			expectContains(t, err.Error(), "InvalidRequest", "HTTP/1.1")
		}
	})
}
