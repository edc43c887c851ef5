package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// Paths and addresses are normalized in the same way in flags, variables, files and arguments.
func TestPathsAndAddressesAreNormalized(t *testing.T) {
	home := t.TempDir()
	env := func(more ...string) map[string]string {
		e := map[string]string{"HOME": home, "SEMANODE_ID": `"n1"`, "SEMANODE_RAFT_ADDR": "'localhost:7373'", "SEMANODE_GRPC_ADDR": "http://localhost:7362/",
			"SEMANODE_PEERS": `"n1=localhost:7373", n2=[::1]:7373 n3=[::1]:7374`, "SEMANODE_ELECTION_TIMEOUT": `"1s"`, "SEMANODE_LOG_LEVEL": "'warn' ", "SEMANODE_ACCESS_FILE": `""`,
			"SEMANODE_CLUSTER_NAME": `"any text"`}
		for pair := range slices.Chunk(more, 2) {
			e[pair[0]] = pair[1]
		}
		return e
	}
	file := configFile(t, "data-dir: ~/x\n")
	for name, got := range map[string]map[string]settingJSON{
		"flag":     checkedSettings(t, env(), "--data-dir=~/x"),
		"variable": checkedSettings(t, env("SEMANODE_DATA_DIR", "~/x ")),
		"file":     checkedSettings(t, env(), "--config", file),
		"argument": checkedSettings(t, env("HOME", filepath.Dir(file)), "~/"+filepath.Base(file)),
	} {
		want := home + "/x"
		if name == "argument" {
			want = filepath.Dir(file) + "/x"
		}
		for key, want := range map[string]string{"data-dir": want, "id": "n1", "raft-addr": "localhost:7373", "grpc-addr": "localhost:7362", "election-timeout": "1s",
			"peers": "n1=localhost:7373,n2=[::1]:7373,n3=[::1]:7374", "log-level": "warn", "access-file": "", "cluster-name": `"any text"`} {
			if got[key].Value != want {
				t.Errorf("%s: %s is %q, want %q", name, key, got[key].Value, want)
			}
		}
	}
	expectContains(t, runInProcess(t, env("SEMANODE_DATA_DIR", `"/volume"`), "serve").mustFail(t, exitUsage), `$SEMANODE_DATA_DIR: invalid data-dir "\"/volume\"": the path contains literal quotes`)
	link := filepath.Join(home, "link")
	must(t, os.Symlink("nowhere", link))
	for args, want := range map[string]string{
		"serve --data-dir " + link:                    "symbolic link to nowhere, which does not exist",
		"serve --data-dir $HOME/x":                    `invalid data-dir "$HOME/x": the path contains an unexpanded variable`,
		"get a --endpoints https://n1:7362,n2":        "--tls-ca",
		"get a --endpoints https://n1/sema":           "an endpoint cannot have a path",
		`get a --endpoints "n1":1`:                    `invalid host`,
		"get a --endpoints ::1:7363":                  "IPv6 address in brackets",
		"serve --peers n1=::1:7373":                   "IPv6 address in brackets",
		"serve --grpc-addr tcp://127.0.0.1:1":         "unknown scheme",
		"serve --peers n1=:7373":                      "missing host",
		"snapshot inspect ~nobody-of-this-name/x":     "cannot expand ~nobody-of-this-name",
		"cert show $HOME/n1.pem":                      "unexpanded variable",
		"serve --raft-addr n1:no-such-port --id n1/2": `want HOST:PORT (unknown port name "no-such-port")`,
	} {
		expectContains(t, runInProcess(t, nil, strings.Fields(args)...).mustFail(t, exitUsage), want)
	}
}

// A relative data directory that does not exist yet causes a warning that gives its absolute path.
func TestNewRelativeDataDirCausesWarning(t *testing.T) {
	t.Chdir(t.TempDir())
	check := func(dir string) string {
		r := runInProcess(t, nil, "config", "check", "--id", "n1", "--raft-addr", "127.0.0.1:1", "--grpc-addr", "127.0.0.1:2", "--peers", "n1=127.0.0.1:1", "--data-dir", dir)
		if r.code != exitOK {
			t.Fatalf("exit code is %d, want 0: %s", r.code, r.stderr)
		}
		return r.stderr
	}
	expectContains(t, check("data"), "/data so that it is found from any directory")
	must(t, os.Mkdir("data", 0o700))
	for _, dir := range []string{"data", filepath.Join(t.TempDir(), "data")} {
		if printed := check(dir); strings.Contains(printed, "new directory") {
			t.Errorf("%s: unexpected warning %q", dir, printed)
		}
	}
}

func TestAmbiguousPathInConfigFileIsRejected(t *testing.T) {
	const node = "id: n1\nraft-addr: 127.0.0.1:1\ngrpc-addr: 127.0.0.1:2\npeers: n1=127.0.0.1:1\n"
	rules := []byte("identities: [{name: a, tokens: []}]\nrules: [{who: [a], rights: [admin]}]\n")
	config := configFile(t, node+"data-dir: "+t.TempDir()+"\naccess-file: access.yaml\n")
	besideConfig := filepath.Join(filepath.Dir(config), "access.yaml")
	must(t, os.WriteFile(besideConfig, rules, 0o600))
	wantAccessFile := func(want string, args ...string) {
		t.Helper()
		if got := checkedSettings(t, nil, append(args, config)...)["access-file"].Value; got != want {
			t.Errorf("access-file is %q, want %q", got, want)
		}
	}
	t.Chdir(filepath.Dir(config))
	wantAccessFile("access.yaml")
	t.Chdir(t.TempDir())
	wantAccessFile(besideConfig)
	must(t, os.Symlink(besideConfig, "access.yaml"))
	wantAccessFile("access.yaml")

	must(t, os.Remove("access.yaml"))
	must(t, os.WriteFile("access.yaml", rules, 0o600))
	wantAccessFile("access.yaml", "--access-file", "access.yaml")
	for _, args := range [][]string{{"config", "check", config}, {"serve", "--config", config}} {
		expectContains(t, runInProcess(t, nil, args...).mustFail(t, exitUsage), "invalid access-file", "exists both", besideConfig)
	}
}

func TestUTF16WithoutMarkIsNamedInErrors(t *testing.T) {
	file := configFile(t, "a\x00\n\x00")
	node := "config check --id n1 --raft-addr 127.0.0.1:1 --grpc-addr 127.0.0.1:2 --peers n1=127.0.0.1:1 --data-dir " + t.TempDir()
	for _, command := range []string{
		"config check",
		"cert show",
		node + " --access-file",
		"get a --endpoints 127.0.0.1:1 --token-file",
		"get a --endpoints 127.0.0.1:1 --tls-ca",
		"redis-gateway --endpoints 127.0.0.1:1 --listen 127.0.0.1:0 --password-file",
	} {
		r := runInProcess(t, nil, append(strings.Fields(command), file)...)
		if r.code == exitOK || !strings.Contains(r.stderr, "UTF-16 without a byte order mark") {
			t.Errorf("%s: got exit code %d and %q, want an error that names the encoding", command, r.code, r.stderr)
		}
	}
}
