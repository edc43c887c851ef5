//go:build unix

package nodesocket_test

import (
	"errors"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/semanode/sema/internal/server/nodesocket"
)

func TestOneProcessHasTheSocket(t *testing.T) {
	t.Parallel()
	short, err := os.MkdirTemp("/tmp", "sema") // on macOS, t.TempDir is too long for a socket
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(short)
	dir := filepath.Join(short, "data")
	if runtime.GOOS == "linux" { // only Linux supports paths of any length
		dir = filepath.Join(short, strings.Repeat("long/", 30))
	}
	if err := errors.Join(os.MkdirAll(dir, 0o750), os.Chmod(dir, 0o750)); err != nil { // whatever the umask
		t.Fatal(err)
	}
	dial := func() error {
		conn, err := nodesocket.Dial(t.Context(), dir)
		if err == nil {
			err = conn.Close()
		}
		return err
	}
	if err := dial(); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("without a node: %v", err)
	}
	stale, err := net.ListenUnix("unix", &net.UnixAddr{Net: "unix", Name: filepath.Join(short, nodesocket.Name)})
	if err != nil {
		t.Fatal(err)
	}
	stale.SetUnlinkOnClose(false)
	if err := errors.Join(stale.Close(), os.Rename(stale.Addr().String(), filepath.Join(dir, nodesocket.Name))); err != nil {
		t.Fatal(err)
	}
	if err := dial(); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("after a node was killed: %v", err)
	}
	for range 2 {
		lis, err := nodesocket.Listen(dir)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := nodesocket.Listen(dir); !errors.Is(err, nodesocket.ErrBusy) {
			t.Errorf("a second one: %v", err)
		}
		if err := dial(); err != nil {
			t.Error(err)
		}
		info, err := os.Stat(filepath.Join(dir, nodesocket.Name))
		if err != nil || info.Mode().Perm() != 0o640 { // the group may read the directory, but not write to it
			t.Errorf("%v, %v", info, err)
		}
		if err := lis.Close(); err != nil {
			t.Error(err)
		}
		if entries, err := os.ReadDir(dir); err != nil || len(entries) > 0 {
			t.Errorf("left behind: %v, %v", entries, err)
		}
	}
}
