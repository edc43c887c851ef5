package clientport

import (
	"net"
	"testing"

	"golang.org/x/sys/unix"
)

// TCP keepalive is on for every accepted connection.
func TestKeepaliveIsEnabled(t *testing.T) {
	t.Parallel()
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	limited := New(Config{MaxConns: 1}).Listen(lis)
	defer limited.Close()
	dialed, err := net.Dial("tcp", lis.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer dialed.Close()
	conn, err := limited.Accept()
	if err != nil {
		t.Fatal(err)
	}
	raw, err := conn.(*listenedConn).Conn.(*net.TCPConn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	var idle int
	if err := raw.Control(func(fd uintptr) { idle, err = unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_KEEPIDLE) }); err != nil || idle != 3 {
		t.Errorf("keepalive after %d s, %v", idle, err)
	}
}
