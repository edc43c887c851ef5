package main

import (
	"strings"
	"testing"

	"github.com/semanode/sema/internal/lib/network/loopback"
)

const noResponse = "semanode: no response from any node, still trying: "

func TestCommandsWarnOnceOfMissingTLSSettings(t *testing.T) {
	t.Parallel()
	s := startTLSCluster(t, 1)
	endpoints := "--endpoints=" + s.endpoints()
	// The wait outlasts the time after which lock reports that it has no queue position.
	lock := start(t, "lock", "a", endpoints, "--wait", "7s", "--", "true")
	quiet := start(t, "lock", "a", endpoints, "--wait", "7s", "--quiet", "--", "true")
	get := start(t, "get", "a", endpoints, "--tls-ca", s.path("ca.pem"), "--rpc-timeout", "7s", "--output", "json")

	expectWarningAndError(t, lock.result(), exitNotAcquired, s.endpoints(), "if it requires TLS, set --tls-ca")
	expectContains(t, quiet.result().mustFail(t, exitNotAcquired), "not acquired within 7s")
	if stderr := quiet.stderr.String(); strings.Contains(stderr, "still trying") {
		t.Errorf("want no warning with --quiet, got %q", stderr)
	}
	expectWarningAndError(t, get.result(), exitFailed, "requires a client certificate: set --tls-cert")
}

func TestLockWarnsOnceOfAClosedPort(t *testing.T) {
	t.Parallel()
	dead := loopback.FreeAddr()
	r := semanode(t, "lock", "a", "--endpoints", dead, "--wait", "7s", "--", "true")
	expectWarningAndError(t, r, exitNotAcquired, dead, "connection refused", "set --endpoints")
}

// expectWarningAndError checks that a command printed only a warning with all parts, and then its error.
func expectWarningAndError(t *testing.T, r result, code int, parts ...string) {
	t.Helper()
	warning, rest, _ := strings.Cut(r.stderr, "\n")
	expectContains(t, warning, append(parts, noResponse)...)
	if strings.Contains(rest, "still trying") { // mustFail ignores such warnings
		t.Errorf("want only one warning, got %q", r.stderr)
	}
	r.stderr = rest
	r.mustFail(t, code)
	if r.stdout != "" {
		t.Errorf("unexpected output: %q", r.stdout)
	}
}
