package main

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/semanode/sema/internal/testutil"
)

// serve raises its timer slack, which saves CPU time and disk syncs.
func TestServeRaisesTimerSlack(t *testing.T) {
	t.Parallel()
	p := startEnv(t, []string{skipTuningEnv + "="}, serveArgs(t)...)
	p.waitForStdout("is ready")
	if own, err := os.ReadFile("/proc/self/timerslack_ns"); err != nil || strings.TrimSpace(string(own)) != "50000" {
		t.Skipf("the test process does not have the default timer slack: %s%v", own, err)
	}
	slack, err := os.ReadFile(fmt.Sprintf("/proc/%d/timerslack_ns", p.cmd.Process.Pid))
	if err != nil {
		testutil.Missing(t, "ROOT", "reading the timer slack of another process needs CAP_SYS_NICE: %v", err)
	}
	if got := strings.TrimSpace(string(slack)); got != "1000000" {
		t.Errorf("serve has a timer slack of %s ns, want a millisecond", got)
	}
}
