package rediscmd

import (
	"io/fs"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
)

func wantMode(t *testing.T, path string, want fs.FileMode) {
	t.Helper()
	info, err := os.Lstat(path)
	if err != nil {
		t.Fatal(err)
	}
	if info.Mode().Perm() != want {
		t.Errorf("%s has the mode %v, want %v", path, info.Mode().Perm(), want)
	}
}

func TestSocketIsPrivateFromTheStart(t *testing.T) {
	t.Chdir(t.TempDir())
	defer syscall.Umask(syscall.Umask(0))
	lis, err := (&net.ListenConfig{Control: restrictSocket}).Listen(t.Context(), "unix", "socket")
	if err != nil {
		t.Fatal(err)
	}
	defer lis.Close()
	wantMode(t, "socket", 0o600)
}

func TestListenReplacesOnlyStaleSocket(t *testing.T) {
	t.Chdir(t.TempDir())
	first, err := listenUnix(t.Context(), "socket", 0o660)
	if err != nil {
		t.Fatal(err)
	}
	wantMode(t, "socket", 0o660)
	if err := os.WriteFile("file", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]string{"socket": "another process", "file": "not a socket", strings.Repeat("x", 200): "100 bytes"} {
		if _, err := listenUnix(t.Context(), path, ownerOnly); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.10s: got %v, want %q", path, err, want)
		}
	}

	first.(*net.UnixListener).SetUnlinkOnClose(false) // as if the process were killed
	first.Close()
	second, err := listenUnix(t.Context(), "socket", ownerOnly)
	if err != nil {
		t.Fatal(err)
	}
	wantMode(t, "socket", 0o600)
	second.Close()
	if _, err := os.Lstat("socket"); !os.IsNotExist(err) {
		t.Errorf("the socket was left behind: %v", err)
	}
}

func TestSocketModeIsOctal(t *testing.T) {
	for text, valid := range map[string]bool{"0660": true, "666": true, "0": false, "060": false, "1777": false, "rw": false} {
		var m socketMode
		err := m.Set(text)
		wrongText := valid && !strings.HasSuffix(m.String(), text)
		if (err == nil) != valid || wrongText {
			t.Errorf("%s: got %s, %v", text, &m, err)
		}
	}
}
