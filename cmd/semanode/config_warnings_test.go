package main

import (
	"encoding/json"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/semanode/sema/internal/lib/network/loopback"
	"github.com/semanode/sema/internal/testutil"
)

// accessRules is a valid access file that matches no client of these tests.
const accessRules = "identities:\n  - {name: a, certificate: {cn: [a]}}\nrules:\n  - {who: [a], names: [a/], rights: [read]}\n"

// config check warns about insecure settings that serve accepts, and suggests a fix. The warnings do
// not change the exit code or the last line, which scripts use.
func TestConfigCheckWarnsAboutInsecureSettings(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	dir := t.TempDir()
	path := func(name string) string { return filepath.Join(dir, name) }
	runInProcess(t, nil, "cert", "ca", "--dir", dir).mustSucceed(t)
	runInProcess(t, nil, "cert", "node", "n1", "--dir", dir, "--host", "10.0.0.1").mustSucceed(t)
	must(t, writeWhole(path("access.yaml"), []byte(accessRules), 0o600))
	const here, reached = "127.0.0.1", "10.0.0.1"
	tls := []string{"--tls-cert", path("n1.pem"), "--tls-key", path("n1-key.pem")}
	peers := []string{"--peer-tls-ca", path("ca.pem")}
	clients := []string{"--tls-client-ca", path("ca.pem")}
	rules := []string{"--access-file", path("access.yaml")}
	for _, tc := range []struct {
		name, host string
		flags      [][]string
		want       []string // texts of the expected warnings
	}{
		{"loopback without TLS", here, nil, nil},
		{"as recommended", reached, [][]string{tls, peers, clients}, nil},
		{"with rules", reached, [][]string{tls, peers, rules}, nil},
		{"with rules on loopback", here, [][]string{tls, peers, rules}, nil},
		{"insecure with TLS", reached, [][]string{tls, peers, {"--insecure"}}, []string{"warning: grpc-addr 10.0.0.1:7362: TLS without client authentication"}},
		{"rules without peer TLS on loopback", here, [][]string{rules}, []string{"warning: raft-addr 127.0.0.1:7373: listening without TLS: any process on this machine"}},
		{"insecure", reached, [][]string{{"--insecure"}}, []string{"warning: raft-addr 10.0.0.1:7373", "warning: grpc-addr 10.0.0.1:7362"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			args := []string{"config", "check", "--id", "n1", "--data-dir", path("d"), "--raft-addr", tc.host + ":7373", "--grpc-addr", tc.host + ":7362", "--peers", "n1=" + tc.host + ":7373"}
			for _, flags := range tc.flags {
				args = append(args, flags...)
			}
			r := runInProcess(t, nil, args...)
			out := r.stdout
			expectContains(t, out, tc.want...)
			if r.code != exitOK || strings.Count(out, "warning: ") != len(tc.want) || !strings.HasSuffix(out, "\nok\n") {
				t.Errorf("unexpected result: exit code %d, output\n%s%s", r.code, out, r.stderr)
			}
			var response struct {
				OK       bool
				Warnings []string
			}
			must(t, json.Unmarshal([]byte(runInProcess(t, nil, append(args, "-o", "json")...).stdout), &response))
			if !response.OK || len(response.Warnings) != len(tc.want) {
				t.Errorf("as JSON: %+v", response)
			}
		})
	}
}

func TestNodeThatAdmitsAnyClientIsRejected(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	path := func(name string) string { return filepath.Join(dir, name) }
	semanode(t, "cert", "ca", "--dir", dir).mustSucceed(t)
	semanode(t, "cert", "node", "n1", "--host", "192.0.2.1", "--dir", dir).mustSucceed(t)
	node := []string{"--id", "n1", "--data-dir", path("n1"), "--raft-addr", "127.0.0.1:1", "--peers", "n1=127.0.0.1:1",
		"--grpc-addr", "192.0.2.1:7362", "--log-level", "error"}
	for want, flags := range map[string][]string{
		"client authentication on a non-loopback address: --tls-client-ca": {"--tls-cert", path("n1.pem"), "--tls-key", path("n1-key.pem")},
		`invalid insecure-tokens "true": want --access-file`:               {"--insecure", "--insecure-tokens"},
	} {
		for _, command := range [][]string{{"serve"}, {"config", "check"}} {
			expectContains(t, semanode(t, slices.Concat(command, node, flags)...).mustFail(t, exitUsage), want)
		}
	}
}

// A node logs the same warnings once, when it starts.
func TestServeWarnsAboutInsecureSettings(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	file := filepath.Join(dir, "access.yaml")
	must(t, writeWhole(file, []byte(accessRules), 0o600))
	p := start(t, serveArgs(t, "--access-file", file)...)
	p.waitForStdout("node n1 is ready")
	if log := p.stop().stderr; strings.Count(log, "[WARN]  semanode: listening without TLS: any process on this machine has full access") != 1 || !strings.Contains(log, "--peer-tls-ca") {
		t.Errorf("want one warning that mentions --peer-tls-ca, got\n%s", log)
	}
}

// status warns about a node that joined without an access file. The warning goes to stderr, because
// scripts parse the table.
func TestStatusWarnsAboutNodeWithoutAccessControl(t *testing.T) {
	t.Parallel()
	dir := dataDir(t)
	addrs := []string{loopback.FreeAddr(), loopback.FreeAddr(), loopback.FreeAddr()}
	file := filepath.Join(dir, "access.yaml")
	must(t, writeWhole(file, []byte(accessRules+"required: false\n"), 0o600))
	start(t, "serve", "--id", "n1", "--data-dir", filepath.Join(dir, "n1"), "--raft-addr", addrs[0], "--grpc-addr", "127.0.0.1:0", "--peers", "n1="+addrs[0], "--access-file", file).waitForStdout("node n1 is ready")
	second := []string{"serve", "--id", "n2", "--data-dir", filepath.Join(dir, "n2"), "--raft-addr", addrs[1], "--grpc-addr", addrs[2], "--join", addrs[0]}
	start(t, second...).waitForStdout("node n2 is ready")
	r := semanode(t, "status", "--endpoints", addrs[2])
	expectContains(t, r.stdout, "ACCESS", "open")
	expectContains(t, r.stderr, "semanode: warning: access control can be bypassed: clients of n2 have full access to the cluster, because --access-file is set only on n1")
	if r.code != exitOK || strings.Contains(r.stdout, "warning") {
		t.Errorf("want exit code 0 and no warning on stdout, got %d and\n%s", r.code, r.stdout)
	}
}

func TestJoinFailsWithoutRequiredAccessFile(t *testing.T) {
	t.Parallel()
	dir := dataDir(t)
	addrs := []string{loopback.FreeAddr(), loopback.FreeAddr()}
	file := filepath.Join(dir, "access.yaml")
	must(t, writeWhole(file, []byte(accessRules), 0o600))
	start(t, "serve", "--id", "n1", "--data-dir", filepath.Join(dir, "n1"), "--raft-addr", addrs[0], "--grpc-addr", "127.0.0.1:0", "--peers", "n1="+addrs[0], "--access-file", file).waitForStdout("node n1 is ready")
	r := semanode(t, "serve", "--id", "n2", "--data-dir", filepath.Join(dir, "n2"), "--raft-addr", addrs[1], "--grpc-addr", "127.0.0.1:0", "--join", addrs[0])
	if r.code != exitFailed || !strings.Contains(r.stderr, "Start it with --access-file") {
		t.Errorf("a new node without an access file exited with %d: %s", r.code, r.stderr)
	}
}
