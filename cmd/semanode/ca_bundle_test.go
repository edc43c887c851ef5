//go:build unix

package main

import (
	"strings"
	"testing"
)

func TestCertCommandsReadAJoinedBundle(t *testing.T) {
	t.Parallel()
	d := newCertDir(t)
	other := certDir{t, dataDir(t)}
	other.cert("ca --name other-ca").mustSucceed(t)
	d.write("ca.pem", strings.TrimSpace(other.read("ca.pem"))+"\ufeff"+d.read("ca.pem"))
	expectContains(t, semanode(t, "cert", "show", d.path("ca.pem")).mustSucceed(t), "other-ca")
	d.cert("client jobs").mustSucceed(t)
}

func TestCommandsWarnOfAnIndentedCA(t *testing.T) {
	t.Parallel()
	const warning = "some CA certificates are not trusted"
	d := newCertDir(t)
	d.cert("node n1 --host 127.0.0.1").mustSucceed(t)
	d.write("ca.pem", " "+newCertDir(t).read("ca.pem")+d.read("ca.pem"))

	check := semanode(t, "config", "check", "--id", "n1", "--data-dir", dataDir(t),
		"--raft-addr", "127.0.0.1:7361", "--grpc-addr", "127.0.0.1:7362", "--peers", "n1=127.0.0.1:7361",
		"--tls-cert", d.path("n1.pem"), "--tls-key", d.path("n1-key.pem"), "--tls-client-ca", d.path("ca.pem"))
	if check.code != 0 {
		t.Errorf("config check: exit code %d, want 0: %s", check.code, check.stderr)
	}
	expectContains(t, check.stderr, warning)

	// The missing token file stops the command before it connects.
	get := semanode(t, "get", "job", "--tls-ca", d.path("ca.pem"), "--token-file", d.path("missing"))
	expectContains(t, get.stderr, d.path("ca.pem")+": "+warning)
}
