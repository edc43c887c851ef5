package compat_test

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema/internal/testutil"
)

// TestRevocationStopsReleasedClients revokes the locks of the previous release's clients. Each holds
// an flock while it works and while it stops, so the next holder gets that flock only if the two do not overlap.
func TestRevocationStopsReleasedClients(t *testing.T) {
	t.Parallel()
	const ttl = 12 * time.Second
	program := current.program(t)
	addr := startOpenNode(t, current)

	type holder struct {
		*testutil.Process
		name, file string
		code       int
		next       *testutil.Process
	}
	var holders []*holder
	add := func(kind string, code int, commandLine func(name, file string) []string) {
		h := &holder{name: kind, file: filepath.Join(t.TempDir(), "work"), code: code}
		args := commandLine(h.name, h.file)
		h.Process = start(t, args[0], args[1:]...)
		holders = append(holders, h)
	}
	for kind, trap := range map[string]string{"lock": "trap 'sleep 1; exit' TERM", "lock-ignoring-SIGTERM": "trap '' TERM"} {
		add(kind, 76, func(name, file string) []string {
			return []string{previous.program(t), "lock", name, "--endpoints", addr, "--timeout", ttl.String(), "--",
				"sh", "-c", `exec 9>"$0"; flock -n 9 || exit; ` + trap + "; echo working; sleep 1200 & wait", file}
		})
	}
	add("go", 0, func(name, file string) []string {
		return []string{previous.path(t, "goclient.test"), "-test.run", "TestWork", "-endpoints", addr,
			"-work-lock", name, "-work-file", file, "-work-ttl", ttl.String()}
	})
	add("python", 0, func(name, file string) []string {
		return append([]string{python}, pythonArgs("work.py", previous.pythonPath(t), addr, name, fmt.Sprint(ttl.Seconds()), file)...)
	})
	for _, h := range holders {
		if exec.Command("flock", "-n", h.file, "true").Run() == nil {
			t.Fatalf("%s does not hold its flock", h.name)
		}
		h.next = launch(t, program, "lock", h.name, "--endpoints", addr, "--", "flock", "-n", "-E", "99", h.file, "true")
		testutil.Until(t, "the next holder is queued", func() bool { return strings.Contains(h.next.Stderr.String(), "position 1") })
		command(t, program, "revoke", h.name, "--endpoints", addr, "--wait", "0")
	}
	for _, h := range holders {
		testutil.Until(t, "both holders of "+h.name+" have exited", func() bool { return !h.Running() && !h.next.Running() })
		if got := h.Cmd.ProcessState.ExitCode(); got != h.code {
			t.Errorf("%s: the revoked holder exited with %d, want %d", h.name, got, h.code)
		}
		if got := h.next.Cmd.ProcessState.ExitCode(); got != 0 {
			t.Errorf("%s: the next holder exited with %d, where 99 means that they overlapped", h.name, got)
		}
	}
}
