package main

import (
	"bufio"
	"strings"
	"testing"

	"github.com/semanode/sema/internal/testutil"
)

// On a terminal, the command prompts for confirmation and releases nothing unless the reply is yes.
func TestReleasePrefixPromptsOnTerminal(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	n, endpoint := serveMany(t)
	for _, tc := range []struct {
		typed string
		code  int
		left  uint64
	}{{"\n", exitFailed, 100}, {"no\n", exitFailed, 100}, {"\x04", exitUsage, 100}, {"Yes\n", exitOK, 0}} {
		keyboard, screen := openTerminalPair(t)
		ended := make(chan result, 1)
		go func() {
			r := runWithStreams(t.Context(), screen, screen, "release", "--endpoints", endpoint, "--force", "--prefix", "jobs/")
			screen.Close()
			ended <- r
		}()
		question, err := bufio.NewReader(keyboard).ReadString('?')
		if err != nil || !strings.Contains(question, `there are 100 locks with prefix "jobs/"`) {
			t.Errorf("%q, %v", question, err)
		}
		if _, err := keyboard.WriteString(tc.typed); err != nil {
			t.Error(err)
		}
		if r := <-ended; r.code != tc.code || n.remain() != tc.left {
			t.Errorf("after %q: exit code %d, %d locks remain", tc.typed, r.code, n.remain())
		}
		keyboard.Close()
	}
}
