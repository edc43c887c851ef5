package main

import (
	"strings"
	"testing"

	"github.com/semanode/sema/cmd/semanode/internal/cli"
	"github.com/semanode/sema/internal/testutil"
)

// A usage error is reported in one line with exit code 2, before anything is sent or created.
func TestUsageErrors(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	long := strings.Repeat("x", 513)
	serve := []string{"serve", "--id", "n1", "--data-dir", t.TempDir() + "/never-made", "--raft-addr", "127.0.0.1:0", "--grpc-addr", "127.0.0.1:0", "--log-level", "warn"}
	with := func(args ...string) []string { return append(serve[:len(serve):len(serve)], args...) }
	for _, tc := range []struct {
		name string
		args []string
		want []string // parts of the error
	}{
		{"unknown command", []string{"acquir", "a"}, []string{`unknown command "acquir"`, "Did you mean this? acquire", "see semanode --help"}},
		{"join", []string{"join", "10.0.0.1:7373"}, []string{"Did you mean this? serve"}},
		{"unknown flag", []string{"acquire", "a", "--color"}, []string{"unknown flag: --color", "see semanode acquire --help"}},
		{"unknown argument", []string{"status", "n1"}, []string{`"n1"`, "see semanode status --help"}},
		{"unknown shell", []string{"completion", "bash", "csh"}, []string{`"csh"`}},
		{"no name", []string{"get"}, []string{"accepts 1 arg(s), received 0"}},
		{"two names", []string{"acquire", "a", "b"}, []string{"accepts 1 arg(s), received 2"}},
		{"two prefixes", []string{"list", "a", "b"}, []string{"accepts at most 1 arg(s), received 2"}},
		{"empty name", []string{"acquire", ""}, []string{`invalid name ""`, "1 to 512 bytes"}},
		{"long name", []string{"get", long}, []string{"invalid name", "(513 bytes)", "1 to 512 bytes"}},
		{"control character", []string{"touch", "a\nb", "--token", "1"}, []string{`invalid name "a\nb"`}},
		{"long prefix", []string{"list", long}, []string{"invalid prefix"}},
		{"empty owner", []string{"acquire", "a", "--owner", ""}, []string{`invalid owner ""`, "1 to 256 bytes"}},
		{"short timeout", []string{"acquire", "a", "--timeout", "99ms"}, []string{`invalid timeout "99ms"`, "100ms to 168h"}},
		{"long timeout", []string{"acquire", "a", "--timeout", "169h"}, []string{`invalid timeout "169h0m0s"`}},
		{"several invalid arguments", []string{"acquire", "", "--owner", "", "--timeout", "0"}, []string{"invalid name", "; invalid owner", "; invalid timeout"}},
		{"weight above the permit limit", []string{"acquire", "a", "--permits", "2", "--weight", "3"}, []string{`invalid weight "3"`, "at most --permits, which is 2"}},
		{"too many permits", []string{"acquire", "a", "--permits", "10001"}, []string{`invalid permits "10001": want 1 to 10000`}},
		{"poll mode with shared locks", []string{"bench", "--mode", "poll", "--shared"}, []string{`invalid mode "poll"`}},
		{"invalid duration", []string{"acquire", "a", "--timeout", "soon"}, []string{`"soon"`, "--timeout"}},
		{"touch without token", []string{"touch", "a"}, []string{"--token"}},
		{"release without token", []string{"release", "a"}, []string{"--token"}},
		{"token 0", []string{"release", "a", "--force", "--token", "0"}, []string{"--token"}},
		{"invalid token", []string{"touch", "a", "--token", "-1"}, []string{`"-1"`, "--token"}},
		{"unknown output", []string{"get", "a", "-o", "xml"}, []string{`"xml"`, "want text or json"}},
		{"zero rpc-timeout", []string{"get", "a", "--rpc-timeout", "0s"}, []string{`invalid rpc-timeout "0s"`}},
		{"no endpoints", []string{"get", "a", "--endpoints", ""}, []string{"Endpoints["}},
		{"empty endpoint", []string{"get", "a", "--endpoints", "127.0.0.1:1,"}, []string{"Endpoints["}},
		{"empty port", []string{"get", "a", "--endpoints", "127.0.0.1:"}, []string{"Endpoints[", "127.0.0.1"}},
		{"no such port", []string{"ui", "--port", "65536"}, []string{`invalid port "65536": want 0 to 65535`}},
		{"unknown mode", []string{"bench", "--mode", "spin"}, []string{`"spin"`, "want cycle or handoff or poll"}},
		{"bench values too low", []string{"bench", "--workers", "0", "--duration", "0s", "--warmup", "-1s", "--rate", "-1", "--clients", "0", "--timeout", "0s", "--rpc-timeout", "0s"},
			[]string{`invalid workers "0": want 1 to 100000`, "; invalid duration", "; invalid warmup", "; invalid rate", "; invalid clients", "; invalid timeout", "; invalid rpc-timeout"}},
		{"bench values too high", []string{"bench", "--workers", "100001", "--duration", "25h", "--rate", "1e7"}, []string{`invalid workers "100001"`, "; invalid duration", "; invalid rate"}},
		{"rate is NaN", []string{"bench", "--rate", "NaN"}, []string{`invalid rate "NaN"`}},
		{"more clients than workers", []string{"bench", "--workers", "2", "--clients", "3"}, []string{`invalid clients "3"`}},
		{"bench without endpoints", []string{"bench", "--endpoints", ""}, []string{"Endpoints["}},

		{"serve without flags", []string{"serve"}, []string{"invalid grpc-addr", "; invalid id", "; invalid raft-addr", "; invalid data-dir"}},
		{"negative processors", with("--processors", "-1"), []string{`invalid processors "-1": want 0 or more`}},
		{"two errors", with("--id", "n/1", "--peers", "n1"), []string{`invalid peers "n1"`, `; invalid id "n/1"`}},
		{"no port to listen on", with("--raft-addr", "localhost"), []string{`invalid raft-addr "localhost"`, "HOST:PORT"}},
		{"empty peer", with("--peers", "n1=127.0.0.1:1,,n2=127.0.0.1:2"), []string{`invalid peers ""`, "ID=HOST:PORT"}},
		{"repeated peer", with("--peers", "n1=127.0.0.1:1,n1=127.0.0.1:2"), []string{`invalid peers "n1"`, "unique IDs"}},
		{"repeated address", with("--peers", "n1=127.0.0.1:1,n2=127.0.0.1:1"), []string{`invalid peers "127.0.0.1:1"`, "unique addresses"}},
		{"not among the peers", with("--peers", "n2=127.0.0.1:1,n3=127.0.0.1:2"), []string{"invalid peers", `includes this node ("n1")`}},
		{"peer without id", with("--peers", "127.0.0.1:1"), []string{`invalid peers "127.0.0.1:1"`}},
		{"bootstrap without peers", with(), []string{"peers"}},
		{"short election", with("--peers", "n1=127.0.0.1:1", "--election-timeout", "1ms"), []string{`invalid election-timeout "1ms"`}},
		{"unknown level", with("--log-level", "loud"), []string{`"loud"`, "want trace or debug or info"}},

		{"public ports without TLS", with("--raft-addr", "0.0.0.0:0", "--grpc-addr", ":0", "--peers", "n1=127.0.0.1:1"), []string{`invalid raft-addr "0.0.0.0:0"`, "--peer-tls-ca", `invalid grpc-addr ":0"`, "--tls-cert", "--insecure"}},
		{"client CA without a certificate", with("--tls-client-ca", "ca.pem"), []string{"--tls-client-ca requires --tls-cert"}},
		{"peer certificate without a CA", with("--peer-tls-cert", "n1.pem"), []string{"require --peer-tls-ca"}},
		{"client certificate without a CA", []string{"get", "a", "--tls-cert", "c.pem"}, []string{"require --tls-ca"}},
		{"cert alone", []string{"cert"}, []string{"ca, node, client, gateway or show"}},
		{"a node without name", []string{"cert", "node"}, []string{"accepts 1 arg(s), received 0"}},
		{"a node called ca", []string{"cert", "node", "ca"}, []string{`invalid name "ca"`}},
		{"a client that is a path", []string{"cert", "client", "../a"}, []string{`invalid name "../a"`}},
		{"short validity", []string{"cert", "ca", "--validity", "1s"}, []string{`invalid validity "1s"`}},

		{"unknown log store", with("--log-store", "tape"), []string{`"tape"`, "want wal or boltdb"}},
		{"no log to convert", []string{"log-store", "convert", "--to", "wal"}, []string{"--data-dir"}},
		{"no store to convert to", []string{"log-store", "convert", "--data-dir", "d"}, []string{"--to"}},
		{"snapshot alone", []string{"snapshot"}, []string{"save, inspect or restore"}},
		{"no file to save to", []string{"snapshot", "save"}, []string{"accepts 1 arg(s), received 0"}},
		{"data-dir with stale", []string{"snapshot", "save", "f", "--data-dir", "d", "--stale"}, []string{"--data-dir cannot be combined"}},
		{"restore without flags", []string{"snapshot", "restore", "f"}, []string{"invalid id", "; invalid data-dir", "; invalid peers"}},
		{"restore with an ID that is not a peer", []string{"snapshot", "restore", "f", "--id", "n9", "--data-dir", "d", "--peers", "n1=127.0.0.1:1"}, []string{`includes this node ("n9")`}},
		{"restore with too high a generation", []string{"snapshot", "restore", "f", "--id", "n1", "--data-dir", "d", "--peers", "n1=127.0.0.1:1", "--generation", "524288"}, []string{`invalid generation "524288"`}},
		{"log-store alone", []string{"log-store"}, []string{"convert"}},

		{"no nodes", []string{"dev", "--nodes", "0"}, []string{`invalid nodes "0"`, "1 to 9"}},
		{"ten nodes", []string{"dev", "--nodes", "10"}, []string{`invalid nodes "10"`}},
		{"demo with two nodes", []string{"demo", "--nodes", "2"}, []string{`invalid nodes "2"`, "3 to 9"}},
		{"short demo", []string{"demo", "--duration", "1ms"}, []string{"invalid duration", "1s or more"}},
		{"no workers", []string{"demo", "--workers", "0"}, []string{`invalid workers "0"`}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			var r result
			if tc.name == "bootstrap without peers" || tc.name == "bench without endpoints" { // detected after the command has changed global settings
				r = semanode(t, tc.args...)
			} else {
				r = runInProcess(t, nil, tc.args...)
			}
			expectContains(t, r.mustFail(t, exitUsage), tc.want...)
			if r.stdout != "" {
				t.Errorf("printed %q", r.stdout)
			}
		})
	}
}

// A command group without a subcommand is a usage error, not a request for help.
func TestCommandGroupsRequireSubcommand(t *testing.T) {
	t.Parallel()
	for _, cmd := range cli.NewRoot("semanode").Commands() {
		if cmd.HasSubCommands() {
			for _, args := range [][]string{{cmd.Name()}, {cmd.Name(), "nonesuch", "x"}} {
				runInProcess(t, nil, args...).mustFail(t, exitUsage)
			}
		}
	}
}
