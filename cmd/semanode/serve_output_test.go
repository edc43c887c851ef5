//go:build unix

package main

import (
	"errors"
	"io"
	"os"
	"syscall"
	"testing"

	"github.com/semanode/sema/internal/lib/network/loopback"
	"github.com/semanode/sema/internal/testutil"
)

// fullPipe returns a pipe whose buffer is full, so that writes block.
func fullPipe(t testing.TB) (r, w *os.File) {
	t.Helper()
	r, w, err := os.Pipe()
	must(t, err)
	t.Cleanup(func() { r.Close(); w.Close() })
	raw, err := w.SyscallConn()
	must(t, err)
	must(t, raw.Control(func(fd uintptr) { // the pipe is still nonblocking
		for some := make([]byte, 4096); err == nil; {
			_, err = syscall.Write(int(fd), some)
		}
	}))
	if !errors.Is(err, syscall.EAGAIN) {
		t.Fatal(err)
	}
	return r, w
}

// A node serves requests and stops on SIGTERM although its stdout and stderr are blocked. If the reader
// catches up before the node exits, no output is lost.
func TestServeRunsWithBlockedOutput(t *testing.T) {
	t.Parallel()
	for name, read := range map[string]bool{"never": false, "late": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			client := loopback.FreeAddr()
			p := prepare(t, nil, nil, serveArgs(t, "--grpc-addr", client)...)
			r, w := fullPipe(t)
			p.cmd.Stdout, p.cmd.Stderr = w, w
			p.begin()
			testutil.Until(t, "the node grants a lock", func() bool {
				return semanode(t, "acquire", "a", "--endpoints", client, "--rpc-timeout", "5s").code == exitOK
			})
			text := make(chan string, 1)
			if read {
				w.Close()
				go func() {
					all, _ := io.ReadAll(r) // incomplete output fails the check below
					text <- string(all)
				}()
			}
			p.stop()
			if read {
				expectContains(t, <-text, "semanode: starting", "semanode: became the leader", "semanode: stopping", "no longer the leader")
			}
		})
	}
}

// A node keeps running after the reader of its log has exited.
func TestServeRunsWithBrokenStderr(t *testing.T) {
	t.Parallel()
	p := prepare(t, nil, nil, serveArgs(t)...)
	p.cmd.Stderr = brokenPipe(t)
	p.begin()
	p.waitForStdout("is ready")
	p.stop()
}
