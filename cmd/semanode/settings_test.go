package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/semanode/sema/cmd/semanode/internal/cli"
	"github.com/semanode/sema/cmd/semanode/internal/settings"
	"github.com/semanode/sema/internal/lib/network/loopback"
	"github.com/semanode/sema/internal/testutil"
)

// checkedSettings runs "config check" and returns its settings by key.
func checkedSettings(t testing.TB, env map[string]string, args ...string) map[string]settingJSON {
	t.Helper()
	var response struct {
		OK       bool
		Settings []settingJSON
	}
	must(t, json.Unmarshal([]byte(runInProcess(t, env, append([]string{"config", "check", "-o", "json"}, args...)...).mustSucceed(t)), &response))
	if !response.OK {
		t.Error("config check did not report ok")
	}
	settings := map[string]settingJSON{}
	for _, s := range response.Settings {
		settings[s.Key] = s
	}
	return settings
}

const sampleConfig = `# a node
id: n1
data-dir: /nowhere/semanode
raft-addr: 127.0.0.1:7373
grpc-addr: 127.0.0.1:7362
peers:
  n1: 127.0.0.1:7373
  n2: 127.0.0.1:7374
cluster-name: from-file
election-timeout: 1s
log-format: json
`

// The order of precedence is flag, variable, file, default. config check shows the source of each
// value.
func TestSettingsPrecedence(t *testing.T) {
	path := configFile(t, sampleConfig)
	env := map[string]string{"SEMANODE_CLUSTER_NAME": "from-variable", "SEMANODE_ELECTION_TIMEOUT": "2s", "SEMANODE_LOG_FORMAT": "", "SEMANODE_CONFIG": path}
	got := checkedSettings(t, env, "--cluster-name", "from-flag")
	for _, want := range []settingJSON{
		{"cluster-name", "from-flag", "flag"},
		{"election-timeout", "2s", "$SEMANODE_ELECTION_TIMEOUT"},
		{"log-format", "json", path + ":11"}, // an empty variable counts as unset
		{"peers", "n1=127.0.0.1:7373,n2=127.0.0.1:7374", path + ":6"},
		{"log-level", "info", "default"},
	} {
		if got[want.Key] != want {
			t.Errorf("%+v, want %+v", got[want.Key], want)
		}
	}
	if len(got) < 10 {
		t.Errorf("only %d keys", len(got))
	}
}

// Every flag of every command, including future ones, can be set by its variable unless it is listed as
// flag-only.
func TestEveryFlagHasAVariable(t *testing.T) {
	seen := 0
	for cmd := range settings.Commands(cli.NewRoot("semanode")) {
		cmd.SetContext(t.Context())
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			if f.Name == settings.ConfigFlag {
				return // covered by TestSettingsPrecedence
			}
			seen++
			value := otherValue(t, f)
			env := func(name string) string { return map[string]string{settings.EnvName(f.Name): value}[name] }
			before := f.Value.String()
			must(t, settings.Load(cmd, env))
			switch set := f.Changed && strings.Trim(f.Value.String(), "[]") == value; { // lists have brackets
			case set != (settings.FlagOnly(cmd, f.Name) == ""):
				t.Errorf("%s --%s: set by $%s to %q: %v, but the flag-only reason is %q", cmd.CommandPath(), f.Name, settings.EnvName(f.Name), f.Value, set, settings.FlagOnly(cmd, f.Name))
			case !set && f.Value.String() != before:
				t.Errorf("%s --%s went from %q to %q", cmd.CommandPath(), f.Name, before, f.Value)
			}
			f.Changed = false // otherwise the next round treats it as set on the command line
		})
	}
	if seen < 50 {
		t.Errorf("saw only %d flags", seen)
	}
}

// otherValue returns a valid value that differs from the flag's current one.
func otherValue(t *testing.T, f *pflag.Flag) string {
	if c, ok := f.Value.(*settings.Choice); ok {
		for _, word := range c.Words {
			if word != c.Value {
				return word
			}
		}
	}
	switch kind := f.Value.Type(); kind {
	case "bool":
		return map[string]string{"true": "false", "false": "true"}[f.Value.String()]
	case "duration":
		return "7m0s"
	case "int", "uint64", "float64", "uint32", "uint", "int64":
		return "7"
	case "mode":
		return "0660"
	case "size":
		return "700MB"
	case "string", "stringSlice", "stringArray":
		return "127.0.0.1:7"
	default:
		t.Fatalf("--%s has the type %s, which this test does not support yet", f.Name, kind)
		return ""
	}
}

// Invalid variables are all reported at once, by name, before any request is sent. A flag overrides an
// invalid variable.
func TestInvalidVariablesAreNamed(t *testing.T) {
	env := map[string]string{"SEMANODE_RPC_TIMEOUT": "soon", "SEMANODE_OUTPUT": "xml", "SEMANODE_LINE": "many", "SEMANODE_ENDPOINTS": "127.0.0.1:1"}
	expectContains(t, runInProcess(t, env, "get", "a").mustFail(t, exitUsage),
		`$SEMANODE_RPC_TIMEOUT: invalid rpc-timeout "soon"`, `$SEMANODE_OUTPUT: invalid output "xml": want text or json`, `$SEMANODE_LINE: invalid line "many"`)
	expectContains(t, runInProcess(t, map[string]string{"SEMANODE_TIMEOUT": "1ms"}, "acquire", "a").mustFail(t, exitUsage), `$SEMANODE_TIMEOUT: invalid timeout "1ms": want 100ms`)
	expectContains(t, runInProcess(t, map[string]string{"SEMANODE_TIMEOUT": "1ms"}, "acquire", "a", "--timeout", "2ms").mustFail(t, exitUsage), `invalid timeout "2ms"`)
	expectContains(t, runInProcess(t, map[string]string{"SEMANODE_WAIT": "-1s"}, "acquire", "a").mustFail(t, exitUsage), `$SEMANODE_WAIT: invalid wait "-1s"`)
	expectContains(t, runInProcess(t, map[string]string{"SEMANODE_ENDPOINTS": "nowhere/x"}, "get", "a").mustFail(t, exitUsage), `$SEMANODE_ENDPOINTS: invalid Endpoints[0] "nowhere/x"`)
	expectContains(t, runInProcess(t, map[string]string{"SEMANODE_NODES": "0"}, "dev").mustFail(t, exitUsage), `$SEMANODE_NODES: invalid nodes "0"`)
	expectContains(t, runInProcess(t, map[string]string{"SEMANODE_FORCE": "true"}, "release", "a").mustFail(t, exitUsage), "--token") // --force has no variable
}

// If variables meant for clients break a valid node configuration, the error names them.
func TestServeErrorsNameClientVariables(t *testing.T) {
	testutil.Slow(t)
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
