package delay

import (
	"bytes"
	"crypto/rand"
	"errors"
	"io"
	"net"
	"os"
	"os/exec"
	"testing"
	"time"
)

func TestProxyDeliversAllDataBeforeClosing(t *testing.T) {
	n := NewNetwork(2 * time.Millisecond)
	defer n.Close()
	want := make([]byte, 1<<20)
	rand.Read(want)
	server, err := n.serve(func(conn net.Conn) { _, _ = conn.Write(want) })
	if err != nil {
		t.Fatal(err)
	}
	addr, err := n.Proxy(server)
	if err != nil {
		t.Fatal(err)
	}
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if got, err := io.ReadAll(conn); err != nil || !bytes.Equal(got, want) {
		t.Errorf("read %d bytes, %v; want the %d that were sent", len(got), err, len(want))
	}
}

func TestForwardStopsWhenSendFails(t *testing.T) {
	interrupted := make(chan struct{})
	receive := func() (int, error) {
		select {
		case <-interrupted:
			return 0, io.EOF
		default:
			return 0, nil
		}
	}
	send := func(int) error { return io.ErrClosedPipe }
	if err := forward(time.Millisecond, receive, send, func() { close(interrupted) }); !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("got %v, want the error of send", err)
	}
}

func TestSlowSyncResumesChildProcess(t *testing.T) {
	dir := t.TempDir()
	err := WithSlowSync(LogNormal(time.Millisecond, 0.4), func() error { return exec.Command("sync", dir).Run() })
	if errors.Is(err, errors.ErrUnsupported) {
		t.Skip(err)
	}
	if err != nil {
		t.Fatal(err)
	}
	f, err := os.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(f.Sync(), f.Close()); err != nil {
		t.Errorf("sync after WithSlowSync returned: %v", err)
	}
}
