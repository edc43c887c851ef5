//go:build unix

package main

import (
	"strings"
	"syscall"
	"testing"
)

// A node warns at startup if its open file limit is too low for its connection limit. Only the hard
// limit matters, because Go raises the soft limit.
func TestServeWarnsAboutLowOpenFileLimit(t *testing.T) {
	t.Parallel()
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil || limit.Cur < 13_000 {
		t.Skipf("the open file limit of the test process is only %d", limit.Cur)
	}
	const warning = "open file limit is low"
	for limit, warned := range map[string]bool{"ulimit -n 500": true, "ulimit -S -n 500": false} {
		t.Run(limit, func(t *testing.T) {
			p := startWith(t, []string{"sh", "-c", limit + ` && exec "$0" "$@"`}, []string{skipTuningEnv + "="}, serveArgs(t)...)
			p.waitForStdout("is ready")
			if printed := p.stop().stderr; strings.Contains(printed, warning) != warned {
				t.Errorf("warned: %v, want %v", !warned, warned)
			} else if warned && !strings.Contains(printed, "limit=500 recommended=13000") {
				t.Errorf("the warning lacks the limits:\n%s", printed)
			}
		})
	}
}
