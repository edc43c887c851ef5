package main

import (
	"bytes"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
)

// expectRejected checks that a command fails with a short error that contains want.
func expectRejected(t *testing.T, want string, args ...string) {
	t.Helper()
	r := runInProcess(t, nil, args...)
	if r.code == 0 || !strings.Contains(r.stderr, want) || len(r.stderr) > 15_000 {
		t.Errorf("%q: got exit code %d and %d bytes, want a short error with %q: %.500s", args, r.code, len(r.stderr), want, r.stderr)
	}
}

// checkNode returns the arguments of a "config check" that succeeds unless flags is invalid.
func checkNode(t *testing.T, flags ...string) []string {
	return append([]string{"config", "check", "--id", "n1", "--data-dir", t.TempDir(), "--peers", "n1=127.0.0.1:1",
		"--raft-addr", "127.0.0.1:1", "--grpc-addr", "127.0.0.1:2"}, flags...)
}

// silentEndpoint returns an address that never responds, so that an error must come from the CLI itself.
func silentEndpoint(t *testing.T) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { must(t, listener.Close()) })
	return listener.Addr().String()
}

// dirWithCerts returns a directory with a CA and the certificate of the node n1.
func dirWithCerts(t *testing.T) string {
	dir := t.TempDir()
	runInProcess(t, nil, "cert", "ca", "--dir", dir).mustSucceed(t)
	runInProcess(t, nil, "cert", "node", "n1", "--dir", dir).mustSucceed(t)
	return dir
}

func TestEveryFileIsLimited(t *testing.T) {
	endpoint := silentEndpoint(t)
	dir := dirWithCerts(t)
	cert := filepath.Join(dir, "n1.pem")
	key := filepath.Join(dir, "n1-key.pem")
	large := filepath.Join(dir, "large")
	must(t, os.WriteFile(large, bytes.Repeat([]byte("#"), 1<<20+1), 0o600))
	files := []string{large}
	if runtime.GOOS != "windows" {
		files = append(files, "/dev/zero")
	}
	for _, file := range files {
		for _, args := range [][]string{
			{"cert", "show", file},
			{"cert", "client", "a", "--dir", dir, "--ca", file},
			{"cert", "client", "a", "--dir", dir, "--ca-key", file},
			{"cert", "client", "a", "--dir", t.TempDir(), "--with-ca", "--ca", file},
			{"cert", "node", "n1", "--dir", dir, "--keep", "--ca", file},
			{"config", "check", "--config", file},
			checkNode(t, "--tls-cert", file, "--tls-key", key),
			checkNode(t, "--tls-cert", cert, "--tls-key", file),
			checkNode(t, "--tls-cert", cert, "--tls-key", key, "--tls-client-ca", file),
			checkNode(t, "--peer-tls-cert", cert, "--peer-tls-key", key, "--peer-tls-ca", file),
			{"get", "a", "--endpoints", endpoint, "--tls-ca", file},
			{"get", "a", "--endpoints", endpoint, "--token-file", file},
		} {
			expectRejected(t, "1 MiB", args...)
		}
	}
	expectRejected(t, "1 MiB", checkNode(t, "--access-file", large)...)
	must(t, os.Rename(large, key))
	expectRejected(t, "1 MiB", "cert", "node", "n1", "--dir", dir, "--keep")
}

func TestCertKeepReadsFilesSavedOnWindows(t *testing.T) {
	dir := dirWithCerts(t)
	for name, text := range contents(t, dir) {
		saved := "\ufeff" + strings.ReplaceAll(text, "\n", "\r\n")
		must(t, os.WriteFile(filepath.Join(dir, filepath.Base(name)), []byte(saved), 0o600))
	}
	before := contents(t, dir)
	runInProcess(t, nil, "cert", "node", "n1", "--dir", dir, "--keep").mustSucceed(t)
	expectUnchanged(t, before, contents(t, dir))
}

func TestWrongConfigFileIsRejectedBriefly(t *testing.T) {
	var keys strings.Builder
	for i := range 90_000 {
		fmt.Fprintf(&keys, "k%d: 1\n", i)
	}
	for _, tt := range []struct{ text, want string }{
		{keys.String(), "too many errors"},
		{"join: " + strings.Repeat("x,", 4000) + "x", "too many errors"},
		{"tls-cert: " + strings.Repeat("x", 100_000), "the limit is 8192"},
	} {
		expectRejected(t, tt.want, checkNode(t, "--config", configFile(t, tt.text))...)
	}
}

func TestArgumentsThatAreNotUnicodeAreRejected(t *testing.T) {
	const text = "a\xed\xa0\x80" // an unpaired surrogate, as Go decodes it on Windows
	endpoint := silentEndpoint(t)
	for _, args := range [][]string{
		{"acquire", text},
		{"acquire", "a", "--owner", text},
		{"acquire", "a", "--also", text},
		{"get", text},
		{"touch", text, "--token", "1"},
		{"release", text, "--token", "1"},
		{"release", "--prefix", text, "--dry-run"},
		{"list", text},
		{"watch", text},
		{"history", text},
		{"history", "--owner", text},
	} {
		expectRejected(t, "UTF-8", slices.Concat(args, []string{"--endpoints", endpoint})...)
	}
	expectRejected(t, "UTF-8", checkNode(t, "--cluster-name", text)...)
	expectRejected(t, "UTF-8", "snapshot", "restore", configFile(t, ""), "--id", "n1", "--data-dir", t.TempDir(),
		"--peers", "n1=127.0.0.1:1", "--cluster-name", text)
}
