package main

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/spf13/cobra"
)

// Help is wrapped between words for any width of the terminal, without losing text.
func TestHelpFitsTheTerminal(t *testing.T) {
	t.Parallel()
	help := func(cmd *cobra.Command, width int) string {
		args := append(strings.Fields(cmd.CommandPath())[1:], "--help")
		return runInProcess(t, map[string]string{"COLUMNS": strconv.Itoa(width)}, args...).mustSucceed(t)
	}
	words := func(text string) []string { // without the marks at the ends of wrapped commands
		return slices.DeleteFunc(strings.Fields(text), func(word string) bool { return word == "\\" })
	}
	root := newRootCmd("semanode")
	for cmd := range commands(root) {
		widest := help(cmd, 1000)
		for _, width := range []int{40, 60, 80, 132} {
			text := help(cmd, width)
			if !slices.Equal(words(text), words(widest)) {
				t.Errorf("with %d columns the help of %q has other words:\n%s", width, cmd.CommandPath(), text)
			}
			for line := range strings.Lines(text) {
				line = strings.TrimSuffix(line, "\n")
				if utf8.RuneCountInString(line) > width && strings.Contains(strings.TrimSuffix(strings.TrimLeft(line, " "), " \\"), " ") && !strings.ContainsAny(line, `'"[`) {
					t.Errorf("with %d columns the help of %q has a line of %d: %s", width, cmd.CommandPath(), len(line), line)
				}
			}
		}
	}
	for _, columns := range []string{"", "0", "wide"} {
		if runInProcess(t, map[string]string{"COLUMNS": columns}, "--help").mustSucceed(t) != help(root, defaultWidth) {
			t.Errorf("COLUMNS=%s changes the help", columns)
		}
	}
}

// A command's description fits on about one screen. The documentation has the details.
func TestHelpIsShort(t *testing.T) {
	t.Parallel()
	const maxLines = 28
	for cmd := range commands(newRootCmd("semanode")) {
		if n := strings.Count(fold(cmd.Long, defaultWidth), "\n"); n > maxLines {
			t.Errorf("the description of %q has %d lines, want at most %d", cmd.CommandPath(), n, maxLines)
		}
	}
}

func TestFold(t *testing.T) {
	const text = `A sentence that is too long for a
line, and one more.

  75  not in
      time at all
  1   failed, as something that needs a line more

Examples:
  semanode lock a -- sh -c 'echo "one two" three' && echo four

Flags:
      --flag VALUE   what it is good for, in words
`
	const want = `A sentence that is too long for a line,
and one more.

  75  not in time at all
  1   failed, as something that needs a
      line more

Examples:
  semanode lock a -- sh -c \
      'echo "one two" three' && echo \
      four

Flags:
      --flag VALUE
          what it is good for, in words
`
	if got := fold(text, 40); got != want {
		t.Errorf("got\n%s", got)
	}
}
