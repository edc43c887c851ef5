package main

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/semanode/sema/cmd/semanode/internal/cli"
	"github.com/semanode/sema/cmd/semanode/internal/settings"
	"github.com/semanode/sema/internal/testutil"
)

// The descriptions of flags are wrapped to the width of the terminal, without losing text.
func TestHelpFitsTheTerminal(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	help := func(cmd *cobra.Command, width int) string {
		args := append(strings.Fields(cmd.CommandPath())[1:], "--help")
		return runInProcess(t, map[string]string{"COLUMNS": strconv.Itoa(width)}, args...).mustSucceed(t)
	}
	root := cli.NewRoot("semanode")
	for cmd := range settings.Commands(root) {
		widest := help(cmd, 1000)
		if strings.Contains(widest, "[=true") || strings.Contains(widest, "(default false)") {
			t.Errorf("the help of %q shows a value for a boolean flag:\n%s", cmd.CommandPath(), widest)
		}
		for _, width := range []int{60, 80, 132} {
			text := help(cmd, width)
			if !slices.Equal(strings.Fields(text), strings.Fields(widest)) {
				t.Errorf("with %d columns the help of %q has other words:\n%s", width, cmd.CommandPath(), text)
			}
			_, flags, _ := strings.Cut(text, "\nFlags:\n")
			flags, _, _ = strings.Cut(flags, "\n\n")
			for line := range strings.Lines(flags) {
				line = strings.TrimSuffix(line, "\n")
				if utf8.RuneCountInString(line) > width {
					t.Errorf("with %d columns the help of %q has a line of %d: %s", width, cmd.CommandPath(), len(line), line)
				}
			}
		}
		for line := range strings.SplitSeq(cmd.Long, "\n") {
			isURL := strings.HasPrefix(line, "https://") // cannot be wrapped
			if len(line) > 80 && !isURL {
				t.Errorf("the description of %q has a line of %d columns, want at most 80: %s", cmd.CommandPath(), len(line), line)
			}
		}
	}
	for _, columns := range []string{"", "0", "wide"} {
		if runInProcess(t, map[string]string{"COLUMNS": columns}, "lock", "--help").mustSucceed(t) != help(root.Commands()[0], 80) {
			t.Errorf("COLUMNS=%s changes the help", columns)
		}
	}
}

// A command's description fits on about one screen. The documentation has the details.
func TestHelpIsShort(t *testing.T) {
	t.Parallel()
	const maxLines = 28
	for cmd := range settings.Commands(cli.NewRoot("semanode")) {
		if n := strings.Count(cmd.Long, "\n") + 1; n > maxLines {
			t.Errorf("the description of %q has %d lines, want at most %d", cmd.CommandPath(), n, maxLines)
		}
	}
}

func TestHelpAndCompletion(t *testing.T) {
	t.Parallel()
	help := semanode(t, "--help").mustSucceed(t)
	expectContains(t, help, "Use a cluster:", "acquire", "Run a cluster:", "demo", "Exit codes: 0 success")
	if alone := semanode(t).mustSucceed(t); alone != help {
		t.Errorf("without arguments, got %q, want the help", alone)
	}
	for _, cmd := range []string{"acquire", "touch", "release", "revoke", "limit", "get", "list", "status", "bench", "serve", "dev", "demo", "version", "config check", "config example",
		"redis-gateway", "snapshot", "snapshot save", "snapshot inspect", "snapshot restore", "members", "remove", "transfer-leadership", "cert"} {
		help := semanode(t, append(strings.Fields(cmd), "--help")...).mustSucceed(t)
		expectContains(t, help, "Examples:\n  semanode "+cmd, "Flags:")
		text, _, _ := strings.Cut(help, "\nFlags:")
		for line := range strings.Lines(text) {
			if len(line) > 81 && !strings.HasPrefix(line, "  semanode ") { // examples are not wrapped, so that they can be copied
				t.Errorf("help has a line of %d columns: %q", len(line)-1, line)
			}
		}
	}
	expectContains(t, semanode(t, "version").mustSucceed(t), "semanode ", " go1.")
	expectContains(t, semanode(t, "completion", "bash").mustSucceed(t), "__start_semanode")
	expectContains(t, semanode(t, "__complete", "get", "a", "-o", "").stdout, "text\njson\n")
	expectContains(t, semanode(t, "__complete", "lock", "a", "--wi").stdout, "--wind-down")
	expectContains(t, semanode(t, "__complete", "lock", "a", "--permits", "4", "--sh").stdout, "--shared")
	for _, command := range []string{"./", "ls -"} { // completion of a command under a lock is left to the shell
		expectContains(t, semanode(t, append([]string{"__complete", "lock", "a", "--wait", "5s"}, strings.Fields(command)...)...).stdout, ":0\n")
	}
}
