package rediscmd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"strconv"
	"syscall"

	"github.com/semanode/sema/internal/lib/system/errno"
)

// socketMode is a flag value for the permissions of a Unix socket.
type socketMode fs.FileMode

const ownerOnly socketMode = 0o600

func (m *socketMode) Set(text string) error {
	n, err := strconv.ParseUint(text, 8, 9)
	if err != nil || socketMode(n)&ownerOnly != ownerOnly {
		return errors.New("want octal permissions that let the owner read and write, such as 0660")
	}
	*m = socketMode(n)
	return nil
}

func (m *socketMode) String() string { return fmt.Sprintf("%04o", uint32(*m)) }
func (*socketMode) Type() string     { return "mode" }

// listenUnix creates a socket at path. Closing the listener removes it.
func listenUnix(ctx context.Context, path string, mode socketMode) (net.Listener, error) {
	if err := removeStaleSocket(ctx, path); err != nil {
		return nil, err
	}
	lis, err := (&net.ListenConfig{Control: restrictSocket}).Listen(ctx, "unix", path)
	if errors.Is(err, syscall.EINVAL) {
		return nil, fmt.Errorf("%w: a socket path can have only about 100 bytes", err)
	} else if err != nil {
		return nil, err
	}
	if err := os.Chmod(path, fs.FileMode(mode)); err != nil {
		return nil, errors.Join(err, lis.Close())
	}
	return lis, nil
}

// removeStaleSocket removes the socket that a killed process left at path. It returns an error for any
// other file, and for a socket that is in use.
func removeStaleSocket(ctx context.Context, path string) error {
	info, err := os.Lstat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case info.Mode().Type() != fs.ModeSocket:
		return fmt.Errorf("%s is not a socket: remove it, or choose another path", path)
	}
	conn, err := new(net.Dialer).DialContext(ctx, "unix", path)
	switch {
	case err == nil:
		conn.Close()
		return fmt.Errorf("another process listens on %s: stop it, or choose another path", path)
	case !errno.Is(err, syscall.ECONNREFUSED):
		return fmt.Errorf("%s may be in use: remove it if it is not: %w", path, err)
	}
	return os.Remove(path)
}
