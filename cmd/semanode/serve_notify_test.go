package main

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/semanode/sema/internal/testutil"
)

// serviceManager is the service manager's end of the notification socket.
type serviceManager struct {
	t    *testing.T
	conn *net.UnixConn
}

func listenAsManager(t *testing.T, path string) serviceManager {
	t.Helper()
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path, Net: "unixgram"})
	must(t, err)
	t.Cleanup(func() { conn.Close() })
	return serviceManager{t, conn}
}

// nextMessage returns the next message, or "" if none comes in time.
func (m serviceManager) nextMessage(timeout time.Duration) string {
	m.t.Helper()
	must(m.t, m.conn.SetReadDeadline(time.Now().Add(timeout)))
	buf := make([]byte, 1024)
	n, err := m.conn.Read(buf)
	if err != nil && !os.IsTimeout(err) {
		m.t.Fatal(err)
	}
	return string(buf[:n])
}

// A node sends READY only when it has caught up with a leader, and STOPPING when it receives SIGTERM.
func TestServeNotifiesSystemd(t *testing.T) {
	t.Parallel()
	paths := []string{filepath.Join(socketDir(t), "notify")}
	if runtime.GOOS == "linux" {
		paths = append(paths, fmt.Sprintf("@sema-test-%d", os.Getpid()))
	}
	for _, path := range paths {
		t.Run(path[:1], func(t *testing.T) {
			t.Parallel()
			m := listenAsManager(t, path)
			c := newNodes(t, 2)
			first := startEnv(t, []string{"NOTIFY_SOCKET=" + path}, c.args(0)...)
			cl := c.client()
			testutil.Until(t, "the node responds", func() bool { _, err := cl.Status(t.Context()); return err == nil })
			if early := m.nextMessage(100 * time.Millisecond); early != "" {
				t.Fatalf("got %q before there was a leader", early)
			}
			c.start(1)
			if ready := m.nextMessage(testutil.Timeout); !strings.HasPrefix(ready, "READY=1\n") {
				t.Fatalf("got %q, want READY=1", ready)
			}
			first.signal(syscall.SIGTERM)
			if stopping := m.nextMessage(testutil.Timeout); !strings.HasPrefix(stopping, "STOPPING=1\n") {
				t.Fatalf("got %q after SIGTERM, want STOPPING=1", stopping)
			}
			if r := first.result(); r.code != exitOK {
				t.Errorf("unexpected result: %+v", r)
			}
		})
	}
}

// If the notification socket does not exist, the node logs an error and keeps serving.
func TestServeRunsWithoutNotifySocket(t *testing.T) {
	t.Parallel()
	p := startEnv(t, []string{"NOTIFY_SOCKET=/nowhere/notify"}, serveArgs(t, "--log-level", "error")...)
	p.waitForStdout("is ready")
	p.waitForStderr("cannot notify the service manager")
	p.stop()
}
