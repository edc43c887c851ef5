package main

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/semanode/sema/internal/lib/network/loopback"
	"github.com/semanode/sema/internal/testutil"
)

// The exit codes of chaos are spelled out because scripts rely on them.
const exitInconclusive, exitNotRun = 5, 6

// asWorker starts a shell command that runs this program as semanode, whose stdin must stay open. See childMain.
const asWorker = `sleep 600 | "$0" `

func TestChaosUsageErrors(t *testing.T) {
	t.Parallel()
	for args, want := range map[string]string{
		"": "missing command", "--workers 1 true": "2 to 32", "--duration 1ms true": "1s or more",
		"--faults pause,crash true": "pause,partition,kill", "--faults= true": "pause,partition,kill",
		"--faults none,pause true": "all, none, or some of",
	} {
		expectContains(t, semanode(t, append([]string{"chaos"}, strings.Fields(args)...)...).mustFail(t, exitUsage), want)
	}
}

func TestChaosExitCodes(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name, check, script, duration string
		code                          int
		want                          string
	}{
		{"no lock", "true", "sleep 600", "1s", exitInconclusive, "no worker took a lock"},
		{"no check", "", "sleep 600", "1s", exitInconclusive, "pass --check"},
		{"check passes without work", "true", "sleep 600", "1s", exitInconclusive, "before the workers started"},
		{"check fails in an inconclusive run", "echo wrong total; exit 5", "sleep 600", "1s", exitFailed, "wrong total"},
		{"missing check", "./no-such-check", "sleep 600", "1h", exitNotRun, "no-such-check"},
		{"missing check with arguments", "no-such-check -v", "sleep 600", "1s", exitNotRun, "could not run the check"},
		{"workers keep failing", "true", "echo no such module >&2; exit 1", "1h", exitNotRun, "no such module"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			got := start(t, "chaos", "--duration", tc.duration, "--check", tc.check, "-o", "json", "--", "sh", "-c", tc.script).result()
			if got.code != tc.code || !json.Valid([]byte(got.stdout)) || !strings.Contains(got.stdout, tc.want) {
				t.Errorf("want code %d and JSON with %q, got %+v", tc.code, tc.want, got)
			}
		})
	}
	expectContains(t, start(t, "chaos", "--", "no-such-worker").result().mustFail(t, exitNotRun), "no-such-worker")
}

func TestChaosIgnoresAndClearsConnectionSettings(t *testing.T) {
	t.Parallel()
	existing, err := net.Listen("tcp", loopback.FreeAddr()) // a client of another test may still dial an ephemeral port
	must(t, err)
	defer existing.Close()
	var contacted atomic.Bool
	go func() {
		if conn, err := existing.Accept(); err == nil {
			contacted.Store(true)
			conn.Close()
		}
	}()
	dir := t.TempDir()
	inherited := []string{endpointsEnv + "=" + existing.Addr().String(), "SEMANODE_TLS_CA=/no/ca.pem", "SEMANODE_TOKEN_FILE=/no/token",
		"SEMANODE_AUTH_TOKEN=secret", "SEMANODE_USE_PROXY=true", "SEMA_TOKEN=7", "SEMA_HOLDS=job/7/outer"}
	script := fmt.Sprintf(`env > %s/$SEMA_WORKER; `, dir) + asWorker + `lock job-$SEMA_WORKER -- sleep 600`
	p := startEnv(t, append(inherited, "SEMANODE_TTL=1h"), "chaos", "--workers", "2", "--duration", "10m", "--", "sh", "-c", script, os.Args[0])
	p.waitForStderr("has a TTL of 1h0m0s")
	p.waitForStderr("will probably be inconclusive")
	for _, worker := range []string{"1", "2"} {
		testutil.Until(t, "worker "+worker+" has its endpoints", func() bool {
			env, _ := os.ReadFile(filepath.Join(dir, worker))
			for _, entry := range inherited {
				if slices.Contains(strings.Split(string(env), "\n"), entry) {
					t.Fatalf("worker %s has inherited %s", worker, entry)
				}
			}
			return strings.Contains(string(env), endpointsEnv+"=127.0.0.1:")
		})
	}
	p.signal(syscall.SIGINT)
	if p.result(); contacted.Load() {
		t.Error("the existing cluster was contacted")
	}
}

func TestChaosLeavesNoProcessBehind(t *testing.T) {
	t.Parallel()
	for _, sig := range []syscall.Signal{syscall.SIGINT, syscall.SIGHUP, syscall.SIGKILL} {
		t.Run(sig.String(), func(t *testing.T) {
			t.Parallel()
			if signal.Ignored(sig) && sig == syscall.SIGHUP {
				t.Skip("chaos would inherit the ignored SIGHUP")
			}
			file := filepath.Join(t.TempDir(), "pids")
			tmp := dataDir(t)
			script := `echo pid $$ >> "$PIDS"; ` + asWorker + `lock job --ttl 1h -- sh -c 'sleep 600 & printf "pid %s\n" $$ $! $PPID >> "$PIDS"; wait'`
			p := startEnv(t, []string{"PIDS=" + file, "TMPDIR=" + tmp},
				"chaos", "--workers", "2", "--faults", "pause", "--", "sh", "-c", script, os.Args[0])
			var all []int
			testutil.Until(t, "the holder is paused", func() bool {
				text, _ := os.ReadFile(file)
				all = pids(string(text))
				return slices.ContainsFunc(all, func(pid int) bool { return procStat(pid)[0] == "T" })
			})
			killAfterFailure(t, all)
			p.signal(sig)
			if got := p.result(); sig != syscall.SIGKILL {
				left, err := os.ReadDir(tmp)
				if got.code != 128+int(syscall.SIGINT) || len(running(all)) > 0 || len(left) > 0 || err != nil {
					t.Errorf("left the processes %v and the files %v (%v): %+v", running(all), left, err, got)
				}
			}
			waitUntilGone(t, all)
		})
	}
}

func TestChaosIgnoresLocksOfTheCheck(t *testing.T) {
	t.Parallel()
	check := `"$PROGRAM" acquire audit --ttl 1h >> "$GRANT" <> "$INPUT"; false`
	grant := filepath.Join(t.TempDir(), "grant")
	input := filepath.Join(t.TempDir(), "input") // stays open; see asWorker
	must(t, syscall.Mkfifo(input, 0o600))
	env := []string{"PROGRAM=" + os.Args[0], "GRANT=" + grant, "INPUT=" + input}
	got := startEnv(t, env, "chaos", "--duration", "1s", "--check", check, "-o", "json", "--", "sleep", "600").result()
	acquired, err := os.ReadFile(grant)
	must(t, err)
	expectContains(t, string(acquired), "ACQUIRED")
	if !strings.Contains(got.stdout, "no worker took a lock") || strings.Contains(got.stdout, "audit") {
		t.Errorf("the report counts the check's lock: %+v", got)
	}
}
