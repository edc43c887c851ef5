//go:build unix

package examples_test

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/semanode/sema/internal/lib/network/loopback"
	"github.com/semanode/sema/internal/testutil"
)

// The test runs the first commands of the embedding guide: one installs the program, one sets PATH, and the
// others start it.
func TestThreeNodesTakeTurnsAndSurviveRestart(t *testing.T) {
	testutil.Long(t)
	page, err := os.ReadFile("../docs/guides/embedding.md")
	testutil.Must(t, err)
	_, block, _ := strings.Cut(string(page), "```sh\n")
	block, _, _ = strings.Cut(block, "\n```")
	commands := strings.Split(block, "\n")
	if len(commands) != 5 {
		t.Fatalf("got the commands %q, want five", commands)
	}

	dir := t.TempDir()
	t.Setenv("GOBIN", filepath.Join(dir, "bin"))
	t.Setenv("GOFLAGS", os.Getenv("GOFLAGS")+" -buildvcs=false -ldflags=-s -overlay="+overlayWithFreePorts(t, "three-nodes/main.go"))
	install := exec.CommandContext(t.Context(), "sh", "-c", commands[0])
	install.Dir = ".."
	if out, err := install.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", commands[0], err, out)
	}
	start := func(command string) *testutil.Process {
		cmd := exec.Command("sh", "-c", commands[1]+"\nexec "+command)
		cmd.Env = append(cmd.Environ(), "GOPATH="+dir)
		cmd.Dir = dir
		return testutil.Start(t, cmd)
	}

	n1 := start(commands[2])
	n2 := start(commands[3])
	n3 := start(commands[4])
	for _, p := range []*testutil.Process{n1, n2, n3} {
		awaitTurn(t, p, 1)
	}

	n1.Stop(os.Interrupt)
	if state := n1.Cmd.ProcessState; !state.Success() {
		t.Errorf("n1 ended with %v after Ctrl-C, want exit status 0", state)
	}
	awaitTurn(t, n2, turns(n2)+1)
	awaitTurn(t, start(commands[2]), 1)
}

// turns returns how often a process has acquired the lock.
func turns(p *testutil.Process) int {
	return strings.Count(p.Stderr.String(), "holds the lock")
}

func awaitTurn(t *testing.T, p *testutil.Process, turn int) {
	t.Helper()
	testutil.Until(t, p.Cmd.String()+" acquires the lock", func() bool { return turns(p) >= turn })
}

// overlayWithFreePorts returns a file for the build flag -overlay, which replaces the addresses in a source file.
func overlayWithFreePorts(t *testing.T, path string) string {
	t.Helper()
	path, err := filepath.Abs(path)
	testutil.Must(t, err)
	source, err := os.ReadFile(path)
	testutil.Must(t, err)
	address := regexp.MustCompile(`127\.0\.0\.1:\d+`)
	source = address.ReplaceAllFunc(source, func([]byte) []byte { return []byte(loopback.FreeAddr()) })

	dir := t.TempDir()
	replacement := filepath.Join(dir, "main.go")
	testutil.Must(t, os.WriteFile(replacement, source, 0o600))
	overlay, err := json.Marshal(map[string]map[string]string{"Replace": {path: replacement}})
	testutil.Must(t, err)
	file := filepath.Join(dir, "overlay.json")
	testutil.Must(t, os.WriteFile(file, overlay, 0o600))
	return file
}
