package main

import (
	"strings"
	"testing"

	"github.com/semanode/sema/cmd/semanode/internal/cli"
	"github.com/semanode/sema/cmd/semanode/internal/settings"
	"github.com/semanode/sema/internal/testutil"
)

// Commands and flags from similar tools, and common misspellings, result in a suggestion.
func TestUnknownCommandsAndFlagsGetSuggestions(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	for line, want := range map[string]string{
		"ls":               "Did you mean this? list;",
		"unlock a":         "Did you mean this? release;",
		"run a":            "Did you mean this? lock; serve;",
		"exec a -- true":   "Did you mean this? lock;",
		"renew a":          "Did you mean this? touch;",
		"stat":             "Did you mean this? status;",
		"STATUS":           "Did you mean this? status;",
		"start":            "Did you mean this? serve;",
		"backup f":         "Did you mean this? snapshot save;",
		"snapshot backup":  "Did you mean this? save;",
		"snapshot restor":  "Did you mean this? restore;",
		"token create me":  "Did you mean this? new;",
		"cert server n1":   "Did you mean this? node;",
		"config validate":  "Did you mean this? check;",
		"help ls":          "Did you mean this? list;",
		"help config lint": "Did you mean this? check;",

		"delete a":        "Did you mean this? release; remove;",
		"endpoint health": "Did you mean this? status;",
		"put a":           "Did you mean this? acquire;",

		"-V":                                "did you mean semanode version?",
		"status --version":                  "did you mean semanode version?",
		"get a --endpoint x:1":              "did you mean --endpoints?",
		"get a --end x:1":                   "did you mean --endpoints?",
		"get a --host x:1":                  "did you mean --endpoints?",
		"get a -endpoints x:1":              "did you mean --endpoints?",
		"get a -endpoints=x:1":              "did you mean --endpoints?",
		"get a --rpc_timeout 1s":            "did you mean --rpc-timeout?",
		"get a --json":                      "did you mean --output json?",
		"get a --format json":               "did you mean --output?",
		"get a --cacert ca.pem":             "did you mean --tls-ca?",
		"acquire a --lease 30s":             "did you mean --ttl?",
		"acquire a --nonblock":              "did you mean --wait 0?",
		"lock --lease 30s a -- true":        "did you mean --ttl?",
		"lock -n a -- true":                 "did you mean --wait 0?",
		"lock -w 10 a -- true":              "did you mean --wait?",
		"acquire a —timeout 5s":             "write --timeout",
		"members list":                      "semanode members takes no arguments",
		"serve --datadir d":                 "did you mean --data-dir?",
		"serve --dataDir d":                 "did you mean --data-dir?",
		"serve --name n1":                   "did you mean --id?",
		"serve --initial-cluster n1=h:1":    "did you mean --peers?",
		"serve --verbose":                   "did you mean --log-level debug?",
		"dev -v":                            "did you mean --log-level debug?",
		"release a --token 1 -f":            "did you mean --force?",
		"release a --force --prefix p -y":   "did you mean --yes?",
		"cert node n1 --san n1.example.com": "did you mean --host?",
	} {
		if text := runInProcess(t, nil, strings.Fields(line)...).mustFail(t, exitUsage); !strings.Contains(text, want) {
			t.Errorf("%s: want %q in %q", line, want, text)
		}
	}
	for _, line := range []string{"xyzzy", "get a --color"} {
		if text := runInProcess(t, nil, strings.Fields(line)...).mustFail(t, exitUsage); strings.Contains(strings.ToLower(text), "did you mean") {
			t.Errorf("%s: unexpected suggestion: %s", line, text)
		}
	}
}

// All suggested flags exist.
func TestSuggestionsExist(t *testing.T) {
	t.Parallel()
	root := cli.NewRoot("semanode")
	flags := map[string]bool{}
	for cmd := range settings.Commands(root) {
		for _, key := range flagNames(cmd) {
			flags[key] = true
		}
	}
	for flag := range cli.FlagSynonyms {
		if name, _, _ := strings.Cut(flag, " "); !flags[name] {
			t.Errorf("no command has --%s", name)
		}
	}
}
