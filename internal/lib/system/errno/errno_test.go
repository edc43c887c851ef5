package errno

import (
	"net"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/semanode/sema/internal/lib/network/loopback"
)

// expect checks an error that the operating system has returned.
func expect(t *testing.T, err error, want syscall.Errno) {
	t.Helper()
	if !Is(err, want) {
		t.Fatalf("got %v, want %v", err, want)
	}
	if Is(err, syscall.ENOSPC) {
		t.Errorf("%v also matches ENOSPC", err)
	}
	text := Normalize(err.Error())
	if slices.Contains(connectionErrors, want) && !strings.HasSuffix(text, ": "+want.Error()) {
		t.Errorf("got the text %q, want it to end with %q", text, want.Error())
	}
}

func listen(t *testing.T) net.Listener {
	t.Helper()
	listener, err := net.Listen("tcp", loopback.FreeAddr())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	return listener
}

func TestConnectionRefused(t *testing.T) {
	_, err := net.Dial("tcp", loopback.FreeAddr())
	expect(t, err, syscall.ECONNREFUSED)
}

func TestAddressInUse(t *testing.T) {
	_, err := net.Listen("tcp", listen(t).Addr().String())
	expect(t, err, syscall.EADDRINUSE)
}

// Which of the two errors a write returns depends on the system and on timing.
func TestWriteToClosedConnection(t *testing.T) {
	listener := listen(t)
	client, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	server, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	server.Close()
	for err == nil { // the first write makes the peer reset the connection
		_, err = client.Write(make([]byte, 1024))
	}
	if Is(err, syscall.ECONNRESET) {
		expect(t, err, syscall.ECONNRESET)
	} else {
		expect(t, err, syscall.EPIPE)
	}
}

func TestBrokenPipe(t *testing.T) {
	reader, writer, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer writer.Close()
	reader.Close()
	_, err = writer.WriteString("a")
	expect(t, err, syscall.EPIPE)
}
