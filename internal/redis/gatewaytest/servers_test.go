//go:build linux

// Package gatewaytest tests gateway and node processes with real lock libraries, and compares the gateway's replies
// with those of a Redis server. ".ci/setup redis" installs the programs, and ".ci/run redis" runs the tests.
package gatewaytest

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/semanode/sema/internal/lib/network/loopback"
	"github.com/semanode/sema/internal/testutil"
)

// setting returns an environment variable that the CI step sets, and skips the test without it.
func setting(t *testing.T, name string) string {
	t.Helper()
	value := os.Getenv(name)
	if value == "" {
		testutil.Missing(t, "REDIS", "%s is not set; see .ci/steps/redis", name)
	}
	return value
}

// command returns a command that dies with the test. Its environment has no Sema or OpenTelemetry settings, so that
// it reaches only the test's own servers.
func command(ctx context.Context, path string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, path, args...)
	cmd.Env = slices.DeleteFunc(os.Environ(), func(entry string) bool {
		return strings.HasPrefix(entry, "SEMA") || strings.HasPrefix(entry, "OTEL_")
	})
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return cmd
}

// run runs a program to completion and returns its output and exit code.
func run(t *testing.T, path string, args ...string) (string, int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*testutil.Timeout)
	defer cancel()
	cmd := command(ctx, path, args...)
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil {
		t.Fatal(err)
	}
	return string(out), cmd.ProcessState.ExitCode()
}

// start runs a server until the test ends, and logs its output if the test fails.
func start(t *testing.T, path string, args ...string) *os.Process {
	t.Helper()
	return testutil.Start(t, command(t.Context(), path, args...)).Cmd.Process
}

// cluster is a set of node processes.
type cluster struct {
	semanode  string
	endpoints string
	nodes     []*os.Process
}

func startCluster(t *testing.T, size int) *cluster {
	t.Helper()
	c := &cluster{semanode: setting(t, "SEMANODE")}
	var ids, raft, peers, endpoints []string
	for i := range size {
		ids = append(ids, fmt.Sprint("n", i+1))
		raft = append(raft, loopback.FreeAddr())
		peers = append(peers, ids[i]+"="+raft[i])
		endpoints = append(endpoints, loopback.FreeAddr())
	}
	c.endpoints = strings.Join(endpoints, ",")
	dir := t.TempDir()
	for i, id := range ids {
		c.nodes = append(c.nodes, start(t, c.semanode, "serve", "--id", id, "--data-dir", filepath.Join(dir, id),
			"--raft-addr", raft[i], "--grpc-addr", endpoints[i], "--peers", strings.Join(peers, ",")))
	}
	return c
}

// cli runs a client command against the cluster.
func (c *cluster) cli(t *testing.T, args ...string) (string, int) {
	t.Helper()
	return run(t, c.semanode, append(args, "--endpoints", c.endpoints)...)
}

// startGateway starts a gateway, waits until it can write to the cluster, and returns its address.
func (c *cluster) startGateway(t *testing.T) string {
	t.Helper()
	addr := loopback.FreeAddr()
	start(t, c.semanode, "redis-gateway", "--listen", addr, "--endpoints", c.endpoints)
	awaitWritable(t, addr)
	return addr
}

// startRedis starts a Redis server that by default stores nothing on disk, and returns its address.
func startRedis(t *testing.T, flags ...string) string {
	t.Helper()
	addr := loopback.FreeAddr()
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		t.Fatal(err)
	}
	start(t, setting(t, "SEMA_REDIS_SERVER"), append(flags, "--bind", host, "--port", port, "--dir", t.TempDir(), "--save", "")...)
	awaitWritable(t, addr)
	return addr
}

func awaitWritable(t *testing.T, addr string) {
	t.Helper()
	testutil.Eventually(t, addr+" accepts writes", func() error {
		c, err := dial(addr)
		if err != nil {
			return err
		}
		defer c.Close()
		r, err := c.do("SET", "ready/"+addr, "1", "NX")
		if err == nil && r.kind == '-' {
			return fmt.Errorf("got %v", r)
		}
		return err
	})
}
