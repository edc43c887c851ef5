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
			if len(line) > 80 {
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
