//go:build unix

package main

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/semanode/sema/cmd/semanode/internal/cli"
	"github.com/semanode/sema/internal/testutil"
)

// writeMode writes a file with this mode, regardless of the umask.
func writeMode(t testing.TB, text string, mode fs.FileMode) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "a file")
	must(t, os.WriteFile(path, []byte(text), 0o600))
	must(t, os.Chmod(path, mode))
	return path
}

// Nodes report exposed files together with the other warnings about settings.
func TestConfigCheckWarnsAboutExposedFiles(t *testing.T) {
	testutil.Slow(t)
	file := writeMode(t, "identities: [{name: a, certificate: {cn: [a]}}]\nrules: []\n", 0o666)
	args := []string{"config", "check", "--id", "n1", "--data-dir", t.TempDir(), "--raft-addr", "127.0.0.1:1", "--grpc-addr", "127.0.0.1:2",
		"--peers", "n1=127.0.0.1:1", "--access-file", file}
	if got := runInProcess(t, nil, args...); got.code != exitOK || strings.Count(got.stderr, "can write") != 1 {
		t.Errorf("unexpected result: %+v", got)
	}
	must(t, os.Chmod(file, 0o644))
	if got := runInProcess(t, nil, args...); got.code != exitOK || strings.Contains(got.stderr, "other users") {
		t.Errorf("unexpected result: %+v", got)
	}
}

// --out creates a private file and replaces one only with --force. If stdout is redirected to a file
// that others can read, the command warns.
func TestTokenNewCreatesPrivateFile(t *testing.T) {
	defer syscall.Umask(syscall.Umask(0o022))
	path := filepath.Join(t.TempDir(), "billing.token")
	made := runInProcess(t, nil, "token", "new", "billing", "--out", path)
	expectContains(t, made.stderr, "tokens: [", "--token-file "+path)
	info, err := os.Stat(path)
	must(t, err)
	first, err := os.ReadFile(path)
	must(t, err)
	if made.code != exitOK || info.Mode() != 0o600 || made.stdout != "" || !strings.HasPrefix(string(first), "sema_") {
		t.Errorf("%+v, mode %v, with %d bytes", made, info.Mode(), len(first))
	}
	if got := runInProcess(t, nil, "token", "new", "billing", "--out", path); got.code != exitUsage || !strings.Contains(got.stderr, "use --force to overwrite it") {
		t.Errorf("with an existing file: %+v", got)
	}
	if now, _ := os.ReadFile(path); string(now) != string(first) {
		t.Error("the token file was replaced without --force")
	}
	if got := runInProcess(t, nil, "token", "new", "billing", "--out", path, "--force"); got.code != exitOK {
		t.Errorf("with --force: %+v", got)
	}
	for mode, warned := range map[fs.FileMode]bool{0o644: true, 0o640: true, 0o600: false} {
		file, err := os.OpenFile(writeMode(t, "", mode), os.O_WRONLY, 0)
		must(t, err)
		defer file.Close()
		var stderr strings.Builder
		code := cli.Run(t.Context(), []string{"semanode", "token", "new", "billing"}, strings.NewReader(""), file, &stderr, func(string) string { return "" })
		if code != exitOK || strings.Contains(stderr.String(), "chmod 600") != warned {
			t.Errorf("stdout with mode %o: exit code %d, %s", mode, code, stderr.String())
		}
	}
}
