package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/semanode/sema/internal/network/loopback"
)

// Every supported spelling of a host ends up in the certificate. If the certificate does not match the
// advertised address, the command that the warning suggests fixes it.
func TestCertificateMatchesTheAdvertisedAddress(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	semanode(t, "cert", "ca", "--dir", dir).mustSucceed(t)
	semanode(t, "cert", "node", "n1", "--dir", dir, "--host", "N1.Example.com.", "--host", "10.0.0.1:7362", "--host", "[2001:db8::1],fe80::1%eth0", "--host", "https://n1.example.org:7362/", "--host", "*.example.net").mustSucceed(t)
	expectContains(t, semanode(t, "cert", "show", filepath.Join(dir, "n1.pem")).mustSucceed(t), "node.sema, n1.example.com, n1.example.org, *.example.net, localhost, 10.0.0.1, 2001:db8::1, fe80::1, 127.0.0.1, ::1")
	semanode(t, "cert", "node", "n1", "--dir", dir, "--host", "a b").mustFail(t, exitUsage)

	addr := loopback.FreeAddr()
	check := func() string {
		r := semanode(t, "config", "check", "--id", "n1", "--data-dir", dir, "--raft-addr", addr, "--grpc-addr", "127.0.0.2:7362", "--peers", "n1="+addr,
			"--tls-cert", filepath.Join(dir, "n1.pem"), "--tls-key", filepath.Join(dir, "n1-key.pem"))
		if r.code != exitOK {
			t.Fatalf("exit code is %d, want 0: %s", r.code, r.stderr)
		}
		return r.stderr
	}
	_, command, found := strings.Cut(check(), `"semanode `)
	command, _, ended := strings.Cut(command, `"`)
	if !found || !ended {
		t.Fatal("the warning suggests no command")
	}
	semanode(t, append(strings.Fields(strings.ReplaceAll(command, "'", "")), "--dir", dir)...).mustSucceed(t)
	if printed := check(); strings.Contains(printed, "not valid for the advertised address") {
		t.Errorf("the warning remains: %s", printed)
	}
	if _, err := os.Stat(filepath.Join(dir, "n1.pem")); err != nil {
		t.Error(err)
	}
}
