// Package nodesocket manages the Unix socket that a running node creates in its data directory. Any
// user with access to the directory can reach the node through it, regardless of the node's listen
// address and authentication settings.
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

// ErrBusy is returned by [Listen] if another process owns the directory's socket.
var ErrBusy = errors.New("another process is using the socket in this directory")

// ErrUnsupported is returned on systems without flock, such as Windows. There, a node could take over another node's
// socket, so nodes do not create one.
var ErrUnsupported = errors.New("nodes have no status socket on " + runtime.GOOS)

// maxPath is the longest socket path that all systems accept.
const maxPath = 103

// listener removes the socket and unlocks the directory when it is closed.
type listener struct {
	net.Listener
	dir  *os.File
	path string
}

// Listen creates the socket in dir. It locks the directory until the listener is closed, so that only
// one process owns the socket, and a stale socket can be distinguished from a live one.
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
	if stale, err := os.Lstat(path); err == nil && stale.Mode().Type() != fs.ModeSocket {
		return nil, fmt.Errorf("%s is not a socket: move or remove it", path)
	}
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	lis, err := net.ListenUnix("unix", &net.UnixAddr{Net: "unix", Name: shortPath(locked, path)})
	if err != nil {
		return nil, err
	}
	lis.SetUnlinkOnClose(false) // the socket may be bound through a /proc path that becomes invalid with the descriptor
	l := &listener{lis, locked, path}
	if err := os.Chmod(path, 0o600|info.Mode().Perm()&0o060); err != nil { // a group that may write to the directory may also connect
		return nil, errors.Join(err, os.Remove(path), lis.Close())
	}
	return l, nil
}

func (l *listener) Close() error {
	err := l.Listener.Close()
	if errors.Is(err, net.ErrClosed) {
		return err // another process may own the socket by now
	}
	if removeErr := os.Remove(l.path); !errors.Is(removeErr, fs.ErrNotExist) { // it may have been removed already
		err = errors.Join(err, removeErr)
	}
	return errors.Join(err, l.dir.Close())
}

// Dial connects to the node that runs in dir. If there is none, the error matches [fs.ErrNotExist], or
// is a refused connection if a killed node left its socket behind.
func Dial(ctx context.Context, dir string) (net.Conn, error) {
	if !supported {
		return nil, ErrUnsupported
	}
	d, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	defer d.Close()
	var dialer net.Dialer
	return dialer.DialContext(ctx, "unix", shortPath(d, filepath.Join(dir, Name)))
}

// shortPath returns an equivalent path through /proc if path is too long for a socket. This works only
// on Linux.
func shortPath(dir *os.File, path string) string {
	if len(path) <= maxPath || runtime.GOOS != "linux" {
		return path
	}
	return filepath.Join("/proc/self/fd", strconv.Itoa(int(dir.Fd())), Name)
}
