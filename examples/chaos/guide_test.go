//go:build linux

package chaos_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/semanode/sema/internal/testutil"
)

// conservedTotalCommands returns the commands that the testing guide shows for a conserved total.
func conservedTotalCommands(t *testing.T) string {
	t.Helper()
	page, err := os.ReadFile("../../docs/guides/testing.md")
	testutil.Must(t, err)
	block := regexp.MustCompile("(?s)\n### Check a conserved total\n.*?```sh\n(.*?)```").FindSubmatch(page)
	if block == nil {
		t.Fatal("the guide has no commands for a conserved total")
	}
	return string(block[1])
}

func TestGuideChecksConservedTotalAndProgress(t *testing.T) {
	semanode := buildSemanode(t)
	server := startPostgres(t)
	documented := conservedTotalCommands(t)
	totalOnly := regexp.MustCompile(`.*ASSERT EXISTS.*\n`).ReplaceAllString(documented, "")

	for _, c := range []struct {
		name     string
		commands string
		credit   string
		code     int
		output   string
	}{
		{"correct program", documented, "1", passed, ""},
		{"program that creates money", documented, "2", checkFailed, "the total has changed"},
		{"check without progress", totalOnly, "1", inconclusive, "the check passed before the workers started"},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := t.TempDir()
			testutil.Must(t, os.Symlink(semanode, filepath.Join(dir, "semanode")))
			testutil.Must(t, os.Symlink(abs(t, "testdata/transfer.sh"), filepath.Join(dir, "transfer.sh")))
			const addSecondAccount = `psql -Xqc 'INSERT INTO account (id, balance) VALUES (2, 1000)' "$DATABASE_URL"` + "\n"
			shortRun := []string{"SEMANODE_FAULTS=leader", "SEMANODE_DURATION=5s"}
			worker := []string{"PATH=" + dir + ":" + os.Getenv("PATH"), "CREDIT=" + c.credit}

			cmd := exec.Command("sh", "-ec", addSecondAccount+c.commands)
			cmd.Dir = dir
			cmd.Env = slices.Concat(os.Environ(), server.createDatabase(t), shortRun, worker)
			cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM}
			out, err := cmd.CombinedOutput()
			if cmd.ProcessState.ExitCode() != c.code || !strings.Contains(string(out), c.output) {
				t.Errorf("the commands returned %v, want exit code %d and %q", err, c.code, c.output)
			}
			t.Logf("%s", out)
		})
	}
}
