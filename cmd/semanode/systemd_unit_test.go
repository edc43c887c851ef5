//go:build unix

package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/semanode/sema/cmd/semanode/internal/cli"
	"github.com/semanode/sema/internal/testutil"
)

const (
	unitFile        = "../../deploy/semanode.service"
	gatewayUnitFile = "../../deploy/semanode-redis.service"
)

// unit returns the settings of a systemd unit. If a key is repeated, its values are joined.
func unit(t *testing.T, file string) map[string]string {
	t.Helper()
	data, err := os.ReadFile(file)
	must(t, err)
	settings := map[string]string{}
	for line := range strings.Lines(string(data)) {
		if key, value, ok := strings.Cut(strings.TrimSpace(line), "="); ok && !strings.HasPrefix(key, "#") {
			settings[key] = strings.TrimSpace(settings[key] + " " + value)
		}
	}
	return settings
}

// The unit's command line is valid, and its restart rules match the program's exit codes.
func TestSystemdUnitMatchesProgram(t *testing.T) {
	u := unit(t, unitFile)
	line := strings.Fields(u["ExecStart"])
	cmd, rest, err := cli.NewRoot("semanode").Find(line[1:])
	must(t, err)
	if cmd.Name() != "serve" || !filepath.IsAbs(line[0]) {
		t.Errorf("ExecStart=%s", u["ExecStart"])
	}
	must(t, cmd.ParseFlags(rest))
	if u["Type"] != "notify" {
		t.Errorf("Type=%s, want notify", u["Type"])
	}
	// A Go panic exits with 2, like a usage error. Without GOTRACEBACK=crash, systemd would not restart
	// the node after it.
	if u["RestartPreventExitStatus"] != fmt.Sprint(exitUsage, exitRemoved) || u["Restart"] != "on-failure" || !strings.Contains(u["Environment"], "GOTRACEBACK=crash") {
		t.Error("the unit must restart the node after a panic, but not after a usage error or its removal")
	}
	if stop, err := time.ParseDuration(u["TimeoutStopSec"]); err != nil || stop < 15*time.Second {
		t.Errorf("TimeoutStopSec=%s, want at least 15s for the leadership transfer", u["TimeoutStopSec"])
	}
	if u["TimeoutStartSec"] != "infinity" {
		t.Error("TimeoutStartSec must be infinity: an initial member waits for the others")
	}
	if families := strings.Fields(u["RestrictAddressFamilies"]); !slices.Contains(families, "AF_UNIX") {
		t.Error("RestrictAddressFamilies lacks AF_UNIX, which the readiness notification needs")
	}
}

// The gateway's unit runs the gateway as a user of its own, and restarts it after a panic.
func TestGatewayUnitMatchesProgram(t *testing.T) {
	u := unit(t, gatewayUnitFile)
	cmd, rest, err := cli.NewRoot("semanode").Find(strings.Fields(u["ExecStart"])[1:])
	must(t, err)
	must(t, cmd.ParseFlags(rest))
	if cmd.Name() != "redis-gateway" || u["Type"] != "notify" {
		t.Errorf("ExecStart=%s, Type=%s", u["ExecStart"], u["Type"])
	}
	if u["RestartPreventExitStatus"] != fmt.Sprint(exitUsage) || !strings.Contains(u["Environment"], "GOTRACEBACK=crash") {
		t.Error("the unit must restart the gateway after a panic, but not after a usage error")
	}
	if node := unit(t, unitFile); u["User"] == node["User"] || u["Group"] == node["Group"] {
		t.Error("the gateway must not be able to read the node's files")
	}
	for _, file := range []string{"../../deploy/semanode.sysusers", "../../deploy/packages/rpm/pre"} {
		data, err := os.ReadFile(file)
		must(t, err)
		expectContains(t, string(data), "\nu "+u["User"]+" ")
	}
}

// After a panic or SIGQUIT, Go exits with the same code as for a usage error. With the unit's
// environment it dies from a signal instead, so systemd restarts the node.
func TestSystemdUnitDistinguishesCrashFromUsageError(t *testing.T) {
	t.Parallel()
	must(t, syscall.Setrlimit(syscall.RLIMIT_CORE, &syscall.Rlimit{})) // no core dumps from this process and its children
	for env, want := range map[string]int{"": exitUsage, unit(t, unitFile)["Environment"]: -1} {
		p := startEnv(t, []string{env}, serveArgs(t, "--log-level", "off")...)
		p.waitForStdout("is ready")
		p.signal(syscall.SIGQUIT)
		if r := p.result(); r.code != want {
			t.Errorf("with %q in the environment, the exit code is %d, want %d", env, r.code, want)
		}
	}
}

// systemd-analyze accepts the units and gives them a low exposure score.
func TestSystemdAcceptsUnit(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	for _, file := range []string{unitFile, gatewayUnitFile} {
		t.Run(filepath.Base(file), func(t *testing.T) { analyzeUnit(t, file) })
	}
}

func analyzeUnit(t *testing.T, file string) {
	const analyze = "systemd-analyze"
	needPrograms(t, analyze)
	data, err := os.ReadFile(file)
	must(t, err)
	path := filepath.Join(t.TempDir(), filepath.Base(file))
	must(t, os.WriteFile(path, []byte(strings.ReplaceAll(string(data), "/usr/bin/semanode", "/bin/true")), 0o600)) // systemd checks that the program exists
	if out, err := exec.Command(analyze, "verify", path).CombinedOutput(); err != nil || len(out) != 0 {
		t.Errorf("verify: %v\n%s", err, out)
	}
	if help, _ := exec.Command(analyze, "--help").Output(); !strings.Contains(string(help), "--offline") {
		t.Log("this systemd-analyze has no --offline; skipping the security analysis")
		return
	}
	if out, err := exec.Command(analyze, "security", "--no-pager", "--offline=yes", "--threshold=15", path).CombinedOutput(); err != nil {
		t.Errorf("security: %v\n%s", err, out)
	}
}
