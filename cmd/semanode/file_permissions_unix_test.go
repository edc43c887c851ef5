//go:build unix

package main

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// writeMode writes a file with this mode, regardless of the umask.
func writeMode(t testing.TB, text string, mode fs.FileMode) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "a file")
	must(t, os.WriteFile(path, []byte(text), 0o600))
	must(t, os.Chmod(path, mode))
	return path
}

func TestExposed(t *testing.T) {
	for _, tc := range []struct {
		mode   fs.FileMode
		secret string // expected warning for a secret; "" if none
		other  string // expected warning for an access file
	}{
		{0o600, "", ""},
		{0o400, "", ""},
		{0o640, "", ""}, // access for the group is intended
		{0o660, "", ""},
		{0o644, "read FILE: run chmod 600 FILE", ""},
		{0o444, "read FILE: run chmod 600 FILE", ""},
		{0o602, "write FILE: run chmod o-w FILE", "write FILE: run chmod o-w FILE"},
		{0o666, "read and write FILE: run chmod 600 FILE", "write FILE: run chmod o-w FILE"},
	} {
		path := writeMode(t, "x", tc.mode)
		for hidden, want := range map[bool]string{true: tc.secret, false: tc.other} {
			got := permissionWarning(path, hidden)
			_, got, _ = strings.Cut(strings.ReplaceAll(strings.ReplaceAll(got, "'"+path+"'", "FILE"), path, "FILE"), " can ")
			if got != want {
				t.Errorf("mode %o, a secret %v: %q, want %q", tc.mode, hidden, got, want)
			}
		}
	}
	if got := permissionWarning(filepath.Join(t.TempDir(), "none"), true) + permissionWarning("", true) + permissionWarning(t.TempDir(), true); got != "" {
		t.Errorf("of what is no file: %s", got)
	}
	// A secret as Kubernetes mounts it: a link to a file of root with mode 0644.
	path := writeMode(t, "x", 0o644)
	link := path + ".link"
	must(t, os.Symlink(path, link))
	if permissionWarning(link, true) == "" {
		t.Error("nothing is said of a link to a file of one's own")
	}
	if os.Geteuid() == 0 {
		must(t, os.Chown(path, 12345, 12345))
		if got := permissionWarning(link, true); got != "" {
			t.Errorf("of a file that somebody else has to mend: %s", got)
		}
	}
}

// Nodes report exposed files together with the other warnings about settings.
func TestExposedFilesAreReportedByNodes(t *testing.T) {
	file := writeMode(t, "identities: [{name: a, certificate: {cn: [a]}}]\nrules: []\n", 0o666)
	args := []string{"config", "check", "--id", "n1", "--data-dir", t.TempDir(), "--raft-addr", "127.0.0.1:1", "--grpc-addr", "127.0.0.1:2",
		"--peers", "n1=127.0.0.1:1", "--access-file", file}
	if got := runInProcess(t, nil, args...); got.code != exitDone || strings.Count(got.stderr, "can write") != 1 {
		t.Errorf("%+v", got)
	}
	must(t, os.Chmod(file, 0o644))
	if got := runInProcess(t, nil, args...); got.code != exitDone || strings.Contains(got.stderr, "other users") {
		t.Errorf("%+v", got)
	}
}

// --out creates a file that others cannot read, and never replaces a file. There is a warning about
// a token file that a shell has created.
func TestTokenFileIsOnlyMine(t *testing.T) {
	defer syscall.Umask(syscall.Umask(0o022))
	path := filepath.Join(t.TempDir(), "billing.token")
	made := runInProcess(t, nil, "token", "new", "billing", "--out", path)
	expectContains(t, made.stderr, "tokens: [", "--token-file "+path)
	info, err := os.Stat(path)
	must(t, err)
	first, err := os.ReadFile(path)
	must(t, err)
	if made.code != exitDone || info.Mode() != 0o600 || made.stdout != "" || !strings.HasPrefix(string(first), "sema_") {
		t.Errorf("%+v, mode %v, with %d bytes", made, info.Mode(), len(first))
	}
	if got := runInProcess(t, nil, "token", "new", "billing", "--out", path); got.code != exitUsage || !strings.Contains(got.stderr, "use --force to overwrite it") {
		t.Errorf("a second time: %+v", got)
	}
	if now, _ := os.ReadFile(path); string(now) != string(first) {
		t.Error("it was replaced")
	}
	if got := runInProcess(t, nil, "token", "new", "billing", "--out", path, "--force"); got.code != exitDone {
		t.Errorf("with --force: %+v", got)
	}
	for mode, warned := range map[fs.FileMode]bool{0o644: true, 0o640: true, 0o600: false} {
		file, err := os.OpenFile(writeMode(t, "", mode), os.O_WRONLY, 0)
		must(t, err)
		defer file.Close()
		var stderr strings.Builder
		code := run(t.Context(), []string{"semanode", "token", "new", "billing"}, strings.NewReader(""), file, &stderr, func(string) string { return "" })
		if code != exitDone || strings.Contains(stderr.String(), "chmod 600") != warned {
			t.Errorf("to a file of mode %o: %d, %s", mode, code, stderr.String())
		}
	}
}
