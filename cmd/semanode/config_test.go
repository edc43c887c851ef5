package main

import (
	"bytes"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/semanode/sema/cmd/semanode/internal/servecmd"
	"github.com/semanode/sema/cmd/semanode/internal/settings"
	"github.com/semanode/sema/internal/lib/network/loopback"
)

// config check prints the settings that serve would use and has no side effects: it opens no ports and
// creates no directory.
func TestConfigCheckHasNoSideEffects(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { taken.Close() })
	dir := filepath.Join(t.TempDir(), "never-made")
	path := configFile(t, strings.NewReplacer("/nowhere/semanode", dir, "127.0.0.1:7362", taken.Addr().String()).Replace(sampleConfig))
	out := runInProcess(t, nil, "config", "check", path).mustSucceed(t)
	expectContains(t, out, "KEY", "VALUE", "SOURCE", "\nok\n", dir, path+":3", "default")
	if _, err := os.Stat(dir); !os.IsNotExist(err) {
		t.Errorf("the data directory was created: Stat returned %v", err)
	}
	if again := runInProcess(t, map[string]string{"SEMANODE_CONFIG": path}, "config", "check").mustSucceed(t); again != out {
		t.Errorf("with $SEMANODE_CONFIG, the output differs: %q", again)
	}
}

// config check and serve reject the same settings with the same message, and serve creates nothing.
func TestConfigCheckAndServeReportSameErrors(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "never-made")
	whole := strings.ReplaceAll(sampleConfig, "/nowhere/semanode", dir)
	for _, tc := range []struct {
		name, from, to string
		want           []string
	}{
		{"limit", "election-timeout: 1s", "election-timeout: 1ms", []string{`semanode.yaml:10: invalid election-timeout "1ms": want 10ms or more`}},
		{"value", "election-timeout: 1s", "election-timeout: 1", []string{`semanode.yaml:10: invalid election-timeout "1": `, "want a duration with units"}},
		{"choice", "log-format: json", "log-format: xml", []string{`semanode.yaml:11: invalid log-format "xml": want text or json`}},
		{"missing", "id: n1\n", "", []string{`invalid id ""`}},
		{"two limits", "election-timeout: 1s", "election-timeout: 1ms\nprocessors: -1", []string{`semanode.yaml:10: invalid election-timeout`, `semanode.yaml:11: invalid processors "-1"`}},
		{"not among the peers", "id: n1", "id: n9", []string{"semanode.yaml:6: invalid peers", `"n9"`}},
		{"peers", "  n2: 127.0.0.1:7374", "  n2: nowhere", []string{`semanode.yaml:6: invalid peers "nowhere"`}},
		{"everything", "id: n1", "iid: n1\nprocessors: many\nlog-level: loud", []string{`:2: unknown key "iid": did you mean "id"?`, `:3: invalid processors "many"`, `:4: invalid log-level "loud"`}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			path := configFile(t, strings.Replace(whole, tc.from, tc.to, 1))
			check := runInProcess(t, nil, "config", "check", path).mustFail(t, exitUsage)
			expectContains(t, check, tc.want...)
			if serve := runInProcess(t, nil, "serve", "--config", path).mustFail(t, exitUsage); serve != check {
				t.Errorf("serve reported %q, but config check reported %q", serve, check)
			}
		})
	}
	if _, err := os.Stat(dir); !os.IsNotExist(err) {
		t.Errorf("the data directory was created: Stat returned %v", err)
	}
	expectContains(t, runInProcess(t, nil, "config", "check", "a", "--config", "b").mustFail(t, exitUsage), "not both")
	expectContains(t, runInProcess(t, nil, "config").mustFail(t, exitUsage), "check or example")
}

// A config file and one variable for the machine-specific value are enough to start a node.
func TestServeReadsConfigFile(t *testing.T) {
	t.Parallel()
	addr := loopback.FreeAddr()
	path := configFile(t, "data-dir: "+dataDir(t)+"\nraft-addr: "+addr+"\ngrpc-addr: 127.0.0.1:0\npeers:\n  n1: "+addr+"\n")
	p := startEnv(t, []string{"SEMANODE_ID=n1", "SEMANODE_CONFIG=" + path, "SEMANODE_ELECTON_TIMEOUT=1s", "SEMANODE_PORT=tcp://10.0.0.1:80"}, "serve")
	p.waitForStdout("node n1 is ready")
	log := p.stop().stderr
	first, _, _ := strings.Cut(log, "\n")
	expectContains(t, first, "starting", "version=", "commit=", "go=go1.")
	expectContains(t, log, "[WARN]", "ignoring unknown variable $SEMANODE_ELECTON_TIMEOUT: did you mean $SEMANODE_ELECTION_TIMEOUT?", "$SEMANODE_PORT")
	if strings.Contains(log, "$SEMANODE_ID") || strings.Contains(log, "$SEMANODE_ENDPOINTS") {
		t.Errorf("the log warns about a valid variable: %s", log)
	}
}

// The example lists every key, commented out, and is valid when all of them are uncommented.
func TestConfigExampleIsCompleteAndValid(t *testing.T) {
	example := runInProcess(t, nil, "config", "example").mustSucceed(t)
	flags := servecmd.NewServe().Flags()
	var values map[string]any
	if err := yaml.Unmarshal([]byte(example), &values); err != nil || len(values) != 0 {
		t.Errorf("unchanged example: got %v, %v, want no settings", values, err)
	}
	whole := regexp.MustCompile(`(?m)^#([^ #]|    )`).ReplaceAll([]byte(example), []byte("$1"))
	must(t, yaml.Unmarshal(whole, &values))
	keys := settings.FileKeys(flags)
	if len(values) != len(keys) {
		t.Errorf("got %d keys, want %d:\n%s", len(values), len(keys), whole)
	}
	for _, key := range keys {
		want := flags.Lookup(key).DefValue
		wrongDefault := want != "" && fmt.Sprint(values[key]) != want
		if values[key] == nil || wrongDefault {
			t.Errorf("%s: got %v, want the default %q or a placeholder", key, values[key], want)
		}
	}
	if bytes.Contains(whole, []byte("\t")) {
		t.Error("the example contains a tab")
	}
}

// A path that cannot be a config file is rejected without being read in full.
func TestServeRejectsUnreadableConfigFile(t *testing.T) {
	big := filepath.Join(t.TempDir(), "big.yaml")
	must(t, os.WriteFile(big, []byte("#"+strings.Repeat("x", maxConfigBytes)), 0o600))
	for path, want := range map[string]string{
		big:                   "the limit is 1048576 bytes",
		t.TempDir():           "is a directory",
		big + ".not":          "no such file",
		"/dev/zero":           "the limit is 1048576 bytes",
		filepath.Dir(big):     "cannot read the config file",
		configFile(t, "x: 1"): `unknown key "x"`,
	} {
		expectContains(t, runInProcess(t, nil, "serve", "--config", path).mustFail(t, exitUsage), want, path)
	}
}

// config check detects missing files, invalid ports and misspelled variables.
func TestConfigCheckValidatesFilesPortsAndVariables(t *testing.T) {
	base := []string{"config", "check", "--id", "n1", "--data-dir", "d", "--raft-addr", "127.0.0.1:1", "--grpc-addr", "127.0.0.1:2", "--peers", "n1=127.0.0.1:1"}
	for _, more := range [][]string{{"--tls-cert", "/nowhere.pem", "--tls-key", "/nowhere-key.pem"}, {"--access-file", "/nowhere.yaml"},
		{"--metrics-addr", "127.0.0.1:seven"}, {"--metrics-addr", "127.0.0.1:99999"}, {"--pprof-addr", "127.0.0.1:x"}} {
		runInProcess(t, nil, append(base[:len(base):len(base)], more...)...).mustFail(t, exitUsage)
	}
	t.Setenv("SEMANODE_ELECTON_TIMEOUT", "1s")
	if r := runInProcess(t, nil, base...); r.code != exitOK || !strings.Contains(r.stderr, "SEMANODE_ELECTION_TIMEOUT") {
		t.Errorf("with a misspelled variable: %+v", r)
	}
}

// config check reports errors in the access file.
func TestConfigCheckReadsTheAccessFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "access.yaml")
	if err := os.WriteFile(file, []byte("identities: []\nrulse: []\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	r := semanode(t, "config", "check", "--id", "n1", "--data-dir", t.TempDir(), "--raft-addr", "127.0.0.1:0", "--grpc-addr", "127.0.0.1:0",
		"--peers", "n1=127.0.0.1:7373", "--access-file", file)
	expectContains(t, r.mustFail(t, exitUsage), "access.yaml", "rulse")
}

func TestUndefinedNameFailsConfigCheckButNotServe(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "access.yaml")
	must(t, writeWhole(file, []byte("identities: [{name: a, tokens: []}]\nrules: [{who: [a, deleted], rights: [admin]}]\n"), 0o600))
	args := serveArgs(t, "--access-file", file)
	expectContains(t, semanode(t, append([]string{"config", "check"}, args[1:]...)...).mustFail(t, exitUsage), "line 2: who", "deleted")
	node := start(t, args...)
	node.waitForStdout("is ready")
	expectContains(t, node.stop().stderr, "access file rejected", "deleted")
}

func TestConfigCheckWarnsOfWildcard(t *testing.T) {
	file := filepath.Join(t.TempDir(), "access.yaml")
	must(t, os.WriteFile(file, []byte("identities: [{name: a, tokens: []}]\nrules: [{who: [a], names: [billing/*], rights: [read]}]\n"), 0o600))
	r := semanode(t, "config", "check", "--id", "n1", "--data-dir", t.TempDir(), "--raft-addr", "127.0.0.1:7373", "--grpc-addr", "127.0.0.1:0",
		"--peers", "n1=127.0.0.1:7373", "--access-file", file)
	if r.code != 0 {
		t.Errorf("got %+v, want exit code 0", r)
	}
	expectContains(t, r.stderr, `access.yaml: line 2: "billing/*" is a literal prefix`)
}
