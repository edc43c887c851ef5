package main

import (
	"strings"
	"testing"

	"github.com/semanode/sema/internal/testutil"
)

// Commands from similar tools, and misspelled commands and flags, result in a suggestion.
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

		"-V":                       "did you mean semanode version?",
		"status --version":         "did you mean semanode version?",
		"get a --endpoint x:1":     "did you mean --endpoints?",
		"get a --end x:1":          "did you mean --endpoints?",
		"get a -endpoints x:1":     "did you mean --endpoints?",
		"get a -endpoints=x:1":     "did you mean --endpoints?",
		"get a --rpc_timeout 1s":   "did you mean --rpc-timeout?",
		"acquire a —timeout 5s":    "write --timeout",
		"lock --wiat 1s a -- true": "did you mean --wait?",
		"members list":             "semanode members takes no arguments",
		"serve --datadir d":        "did you mean --data-dir?",
		"serve --dataDir d":        "did you mean --data-dir?",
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
