package main

import (
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/semanode/sema/internal/lib/network/loopback"
	"github.com/semanode/sema/internal/testutil"
)

func TestCertCreatesAndShowsCertificates(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "made", "by cert")
	in := func(args ...string) []string { return append(append([]string{"cert"}, args...), "--dir", dir) }
	expectContains(t, semanode(t, in("node", "n1")...).mustFail(t, exitFailed), `create one with "semanode cert ca"`, "ca.pem")
	expectContains(t, semanode(t, in("ca")...).mustSucceed(t), "ca.pem", "ca-key.pem")
	semanode(t, in("node", "n1", "--host", "10.0.0.1,n1.example.com")...).mustSucceed(t)
	semanode(t, in("client", "nightly@host")...).mustSucceed(t)
	for name, mode := range map[string]os.FileMode{"ca-key.pem": 0o600, "n1-key.pem": 0o600, "nightly@host-key.pem": 0o600, "n1.pem": 0o644} {
		info, err := os.Stat(filepath.Join(dir, name))
		must(t, err)
		if info.Mode().Perm() != mode {
			t.Errorf("%s has the mode %v", name, info.Mode())
		}
	}
	show := func(name string, args ...string) string {
		return semanode(t, append([]string{"cert", "show", filepath.Join(dir, name)}, args...)...).mustSucceed(t)
	}
	expectContains(t, show("n1.pem"), "CN=n1", "node.sema, n1.example.com, localhost, 10.0.0.1", "server, client", "a node's:    yes")
	expectContains(t, show("nightly@host.pem", "-o", "json"), `"subject":"CN=nightly@host"`, `"usage":["client"]`, `"node":false`, `"fingerprint":"`)
	expectContains(t, show("ca.pem"), "authority")

	before := contents(t, dir)
	for _, args := range [][]string{in("ca"), in("node", "n1"), in("client", "n1")} {
		expectContains(t, semanode(t, args...).mustFail(t, exitUsage), "already exists: use --force to overwrite it")
	}
	for what, args := range map[string][]string{
		"not ending in -key": in("client", "ca-key", "--force"), // would overwrite the CA's key
		"a DNS name":         in("node", "n2", "--host", "https://n2/a"),
	} {
		expectContains(t, semanode(t, args...).mustFail(t, exitUsage), what)
	}
	must(t, os.Mkdir(filepath.Join(dir, "blocked-key.pem"), 0o700)) // a directory, so that the key cannot be written
	semanode(t, in("client", "blocked", "--force")...).mustFail(t, exitFailed)
	must(t, os.Remove(filepath.Join(dir, "blocked-key.pem")))
	expectUnchanged(t, before, contents(t, dir))
	semanode(t, in("node", "n1", "--force", "--host", "10.0.0.1,n1.example.com")...).mustSucceed(t)
	semanode(t, in("node", "n2", "--host", "*.example.com,::1", "--validity", "10m")...).mustSucceed(t)
	expectContains(t, semanode(t, in("client", "long", "--validity", "200000h")...).stderr, "when its CA expires")
	expectContains(t, semanode(t, "cert", "show", filepath.Join(dir, "n1-key.pem")).mustFail(t, exitFailed), "no PEM certificate found")
}

// With --keep, a container can run cert at every start: valid files are kept, and expiring certificates
// are renewed.
func TestCertKeepPreservesValidFiles(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	ca := t.TempDir()
	dir := filepath.Join(t.TempDir(), "nodes")
	authority := []string{"cert", "ca", "--keep", "--dir", ca}
	node := []string{"cert", "node", "n1", "--keep", "--dir", dir, "--ca", filepath.Join(ca, "ca.pem"), "--ca-key", filepath.Join(ca, "ca-key.pem"), "--with-ca"}
	made := runInProcess(t, nil, authority...).mustSucceed(t) + runInProcess(t, nil, node...).mustSucceed(t)
	before := [2]map[string]string{contents(t, ca), contents(t, dir)}
	if before[1]["ca.pem"] != before[0]["ca.pem"] || len(before[1]) != 3 {
		t.Errorf("the directory contains %v, want the certificate, its key and the CA", slices.Sorted(maps.Keys(before[1])))
	}
	if again := runInProcess(t, nil, authority...).mustSucceed(t) + runInProcess(t, nil, node...).mustSucceed(t); again != made {
		t.Errorf("the second run printed\n%swant\n%s", again, made)
	}
	must(t, os.Rename(ca, ca+"-elsewhere")) // keeping a certificate needs no CA
	runInProcess(t, nil, node...).mustSucceed(t)
	must(t, os.Rename(ca+"-elsewhere", ca))
	if after := [2]map[string]string{contents(t, ca), contents(t, dir)}; !reflect.DeepEqual(after, before) {
		t.Error("--keep changed valid files")
	}

	short := append(slices.Clone(node), "--force", "--validity", "1m") // backdating puts it in the last third of its lifetime
	runInProcess(t, nil, short...).mustSucceed(t)
	ending := contents(t, dir)["n1.pem"]
	must(t, os.Rename(ca, ca+"-elsewhere"))
	expectContains(t, runInProcess(t, nil, node...).stderr, "n1.pem expires at ", "cannot be renewed without the CA")
	if contents(t, dir)["n1.pem"] != ending || ending == before[1]["n1.pem"] {
		t.Error("want --force to replace the certificate, and --keep to leave it without a CA")
	}
	must(t, os.Rename(ca+"-elsewhere", ca))
	runInProcess(t, nil, node...).mustSucceed(t)
	renewed := contents(t, dir)["n1.pem"]
	runInProcess(t, nil, node...).mustSucceed(t)
	if renewed == ending || contents(t, dir)["n1.pem"] != renewed {
		t.Error("want an expiring certificate to be renewed exactly once")
	}
	runInProcess(t, nil, append(node, "--host", "10.0.0.1", "--host", "n1")...).mustSucceed(t)
	expectContains(t, runInProcess(t, nil, "cert", "show", filepath.Join(dir, "n1.pem")).mustSucceed(t), "n1, localhost, 10.0.0.1")

	runInProcess(t, nil, append(authority, "--force")...).mustSucceed(t)
	expectContains(t, runInProcess(t, nil, node...).mustFail(t, exitUsage), "n1.pem was not issued by the CA in ", "use --force to overwrite it")
	must(t, os.Remove(filepath.Join(dir, "n1-key.pem")))
	expectContains(t, runInProcess(t, nil, node...).mustFail(t, exitUsage), "n1.pem already exists: use --force to overwrite it")
	without := slices.DeleteFunc(slices.Clone(node), func(arg string) bool { return arg == "--keep" })
	expectContains(t, runInProcess(t, nil, without...).mustFail(t, exitUsage), "ca.pem already exists and differs from the CA in ")
}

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
