package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/semanode/sema/internal/network/loopback"
)

// If variables meant for clients break a valid node configuration, the error names them.
func TestServeErrorsNameClientVariables(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	path := func(name string) string { return filepath.Join(dir, name) }
	for _, args := range []string{"ca", "node n1 --host 127.0.0.1", "client jobs"} {
		runInProcess(t, nil, append([]string{"cert"}, append(strings.Fields(args), "--dir", dir)...)...).mustSucceed(t)
	}
	raft := loopback.FreeAddr()
	file := configFile(t, "id: n1\ndata-dir: "+path("n1")+"\nraft-addr: "+raft+"\ngrpc-addr: 127.0.0.1:0\npeers: n1="+raft+
		"\ntls-cert: "+path("n1.pem")+"\ntls-key: "+path("n1-key.pem")+"\ntls-client-ca: "+path("ca.pem")+"\npeer-tls-ca: "+path("ca.pem")+"\n")
	if r := runInProcess(t, map[string]string{"SEMANODE_TLS_CA": path("ca.pem")}, "config", "check", file); r.code != exitOK { // ignored, as a node has no such setting
		t.Errorf("unexpected result: %+v", r)
	}
	for _, env := range []map[string]string{
		{"SEMANODE_TLS_CERT": path("jobs.pem")},
		{"SEMANODE_TLS_KEY": path("jobs-key.pem")},
		{"SEMANODE_TLS_CERT": path("jobs.pem"), "SEMANODE_TLS_KEY": path("jobs-key.pem")},
		{"SEMANODE_TLS_CERT": path("nowhere.pem")},
	} {
		for _, command := range []string{"config check", "serve --log-level off --config"} {
			r := runInProcess(t, env, append(strings.Fields(command), file)...)
			for name := range env {
				expectContains(t, r.stderr, "$"+name, "unset variables that are meant for clients")
			}
			if r.code == exitOK {
				t.Errorf("%s succeeded with %v", command, env)
			}
		}
	}
	file = configFile(t, "id: n1\ndata-dir: "+path("n1")+"\nraft-addr: "+raft+"\ngrpc-addr: 10.0.0.1:7362\npeers: n1="+raft+"\ninsecure: true\n")
	open := runInProcess(t, map[string]string{"SEMANODE_INSECURE": "false"}, "config", "check", file).mustFail(t, exitUsage)
	if expectContains(t, open, "overrides a config file: $SEMANODE_INSECURE"); strings.Contains(open, "meant for clients") {
		t.Errorf("the error calls a node setting a client variable: %s", open)
	}
	if _, err := os.Stat(path("n1")); err == nil {
		t.Error("the data directory was created")
	}
	text := runInProcess(t, map[string]string{"SEMANODE_TLS_CERT": path("jobs.pem")}, "get", "a").mustFail(t, exitUsage)
	expectContains(t, text, "require --tls-ca", "from the environment: $SEMANODE_TLS_CERT")
}
