//go:build linux

package nodes

import (
	"context"
	"fmt"
	"net"
	"path/filepath"

	"github.com/semanode/sema/internal/lib/network/loopback"
	"github.com/semanode/sema/tests/conformance/internal/poll"
	"github.com/semanode/sema/tests/conformance/internal/proc"
)

// StartTLS starts a separate node that requires TLS, and waits until it listens at addr. It writes its certificates,
// data and log to dir. The caller must call kill, unless there is an error.
func StartTLS(ctx context.Context, semanode, dir, addr string) (kill func(), err error) {
	for _, args := range [][]string{{"cert", "ca"}, {"cert", "node", "tls", "--host", "127.0.0.1"}} {
		if out, err := proc.Command(semanode, append(args, "--dir", dir)...).CombinedOutput(); err != nil {
			return nil, fmt.Errorf("create certificates: %w: %s", err, out)
		}
	}
	raftAddr := loopback.FreeAddr()
	process, err := proc.Start(proc.Command(semanode, "serve",
		"--id", "tls",
		"--data-dir", filepath.Join(dir, "tls"),
		"--peers", "tls="+raftAddr,
		"--raft-addr", raftAddr,
		"--grpc-addr", addr,
		"--tls-cert", filepath.Join(dir, "tls.pem"),
		"--tls-key", filepath.Join(dir, "tls-key.pem"),
	), filepath.Join(dir, "tls.log"))
	if err != nil {
		return nil, err
	}
	err = poll.Until(ctx, func(ctx context.Context) error {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
		if err != nil {
			return err
		}
		return conn.Close()
	})
	if err != nil {
		process.Kill()
		return nil, fmt.Errorf("start a node with TLS: %w", err)
	}
	return process.Kill, nil
}
