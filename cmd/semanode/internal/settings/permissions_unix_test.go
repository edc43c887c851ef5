//go:build unix

package settings

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestPermissionWarningDependsOnModeAndOwner(t *testing.T) {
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
		t.Errorf("not a regular file: got %q, want no warning", got)
	}
	// Kubernetes mounts a secret as a link to a file that belongs to root and has mode 0644.
	path := writeMode(t, "x", 0o644)
	link := path + ".link"
	must(t, os.Symlink(path, link))
	if permissionWarning(link, true) == "" {
		t.Error("got no warning for a link to the user's own file")
	}
	if os.Geteuid() == 0 {
		must(t, os.Chown(path, 12345, 12345))
		if got := permissionWarning(link, true); got != "" {
			t.Errorf("another user's file: got %q, want no warning", got)
		}
	}
}

// writeMode writes a file with this mode, regardless of the umask.
func writeMode(t testing.TB, text string, mode fs.FileMode) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "a file")
	must(t, os.WriteFile(path, []byte(text), 0o600))
	must(t, os.Chmod(path, mode))
	return path
}
