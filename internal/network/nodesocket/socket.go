// Package nodesocket has the Unix socket that a running node keeps in its data directory. Whoever may use the directory
// finds its node there, whatever address the node listens on and whatever it asks of clients.
package nodesocket

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
)

// Name is the socket's name in the data directory. A killed process leaves it behind.
const Name = "semanode.sock"

// ErrBusy is the error of [Listen] while another process has the directory's socket.
var ErrBusy = errors.New("another process is using the socket in this directory")

// maxPath is the longest path of a socket that all systems take.
const maxPath = 103

// listener removes the socket and unlocks the directory when it is closed.
type listener struct {
	net.Listener
	dir  *os.File
	path string
}

// Listen makes the socket of a directory. The directory is locked meanwhile, so that only one process has the socket,
// and one that was left behind can be told from one in use.
func Listen(dir string) (_ net.Listener, err error) {
	locked, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			locked.Close() // unlocks it
		}
	}()
	if err := lock(locked); err != nil {
		return nil, err
	}
	info, err := locked.Stat()
	if err != nil {
		return nil, err
	}
	path := filepath.Join(dir, Name)
	if left, err := os.Lstat(path); err == nil && left.Mode().Type() != fs.ModeSocket {
		return nil, fmt.Errorf("%s is not a socket: move or remove it", path)
	}
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	lis, err := net.ListenUnix("unix", &net.UnixAddr{Net: "unix", Name: short(locked, path)})
	if err != nil {
		return nil, err
	}
	lis.SetUnlinkOnClose(false) // it may have been bound by another path, which ends with the directory's file
	l := &listener{lis, locked, path}
	if err := os.Chmod(path, 0o600|info.Mode().Perm()&0o060); err != nil { // a group that may write there may connect, too
		return nil, errors.Join(err, os.Remove(path), lis.Close())
	}
	return l, nil
}

// Close implements [io.Closer].
func (l *listener) Close() error {
	err := l.Listener.Close()
	if errors.Is(err, net.ErrClosed) {
		return err // the socket may be another process's by now
	}
	if removeErr := os.Remove(l.path); !errors.Is(removeErr, fs.ErrNotExist) { // somebody may have been quicker
		err = errors.Join(err, removeErr)
	}
	return errors.Join(err, l.dir.Close())
}

// Dial connects to the node of a directory. If no process has the socket, the error is that of a file which does not
// exist, or of a refused connection after a process was killed.
func Dial(ctx context.Context, dir string) (net.Conn, error) {
	d, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	defer d.Close()
	var dialer net.Dialer
	return dialer.DialContext(ctx, "unix", short(d, filepath.Join(dir, Name)))
}

// short returns another path to the socket if the usual one is too long for one. Only Linux has another.
func short(dir *os.File, path string) string {
	if len(path) <= maxPath || runtime.GOOS != "linux" {
		return path
	}
	return filepath.Join("/proc/self/fd", strconv.Itoa(int(dir.Fd())), Name)
}
