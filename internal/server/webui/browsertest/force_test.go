package browsertest_test

import (
	"bufio"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/semanode/sema/internal/server/access"
)

// "semanode ui" works with a cluster that requires tokens. Revoking or force-releasing a lock requires the
// force permission.
func TestEndingLockRequiresPermission(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	operator := access.NewToken()
	reader := access.NewToken()
	file := filepath.Join(dir, "access.yaml")
	if err := os.WriteFile(file, []byte(`
identities:
  - {name: operator, tokens: ["`+operator.Hash().String()+`"]}
  - {name: reader, tokens: ["`+reader.Hash().String()+`"]}
rules:
  - {who: ["*"], names: [""], rights: [read]}
  - {who: [operator], names: [""], rights: [force]}
`), 0o600); err != nil {
		t.Fatal(err)
	}
	c := startNodes(t, 1, file)
	c.hold(c.client(0), "nightly", "alice")

	p := open(t, c.url(0))
	p.shows("#notices", "This cluster requires authentication. Run “semanode ui”")

	semanode := executable(t)
	end := func(token access.Token, button string) tab {
		p := open(t, startUI(t, semanode, c.all[0].GRPCAddr(), token))
		p.press("#semaphores button")
		p.press("#semaphores .details " + button)
		p.press("#release-confirm")
		return p
	}
	p = end(reader, ".primary")
	p.shows("#release-error", "You do not have permission to revoke this lock", "reader")
	p = end(reader, ".danger")
	p.shows("#release-error", "You do not have permission to force-release this lock", "reader")
	p.press("#release-cancel")
	p.shows("#semaphores", "nightly", "alice")

	revoking := end(operator, ".primary")
	revoking.shows("#release-progress", "Revoked. Waiting for the holder")
	p = end(operator, ".danger")
	revoking.shows("#release-progress", "Done.")
	p.shows("#ended", "nightly", "force-released", "alice")
	p.shows("#count", "No locks are held.")
	p.shows("#deadlocks-state", "No suspected deadlocks.")
	p.press("#ended a")
	p.shows("#records", "nightly", "alice", "force-released")
	p.search("since", "1h")
	p.shows("#period", "Locks held since")
	p.shows("#records", "nightly")
}

// startUI starts "semanode ui" and returns the address that it prints.
func startUI(t *testing.T, semanode, endpoint string, token access.Token) (address string) {
	t.Helper()
	cmd := exec.Command(semanode, "ui", "--no-browser", "--endpoints", endpoint)
	cmd.Env = append(os.Environ(), "SEMANODE_AUTH_TOKEN="+string(token))
	address, _ = runUI(t, cmd)
	return address
}

// runUI starts a command line of "semanode ui". It returns the printed address, and a function that kills the command.
func runUI(t *testing.T, cmd *exec.Cmd) (address string, stop func()) {
	t.Helper()
	cmd.Stderr = os.Stderr
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	stop = sync.OnceFunc(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait() // it was killed
	})
	t.Cleanup(stop)
	for lines := bufio.NewScanner(out); lines.Scan(); {
		if address = strings.TrimSpace(lines.Text()); strings.HasPrefix(address, "http://") {
			return address, stop
		}
	}
	t.Fatal("semanode ui prints no address")
	return "", stop
}

// executable returns $SEMANODE, or builds semanode if that is not set.
func executable(t *testing.T) string {
	if path := os.Getenv("SEMANODE"); path != "" {
		return path
	}
	path := filepath.Join(t.TempDir(), "semanode")
	build := exec.Command("go", "build", "-buildvcs=false", "-ldflags=-s -w", "-o", path, "./cmd/semanode")
	build.Dir = "../../../.."
	if text, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	return path
}
