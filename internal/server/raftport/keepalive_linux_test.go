package raftport_test

import (
	"context"
	"net"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/semanode/sema/internal/server/raftport"
)

// TCP keepalive is enabled at both ends of a connection, so that either detects a dead peer.
func TestKeepaliveIsEnabled(t *testing.T) {
	t.Parallel()
	lis := recordingListener{listen(t), make(chan net.Conn, 1)}
	dialed := make(chan net.Conn, 1)
	m := raftport.NewMux(raftport.MuxConfig{Listener: lis, Dial: func(ctx context.Context, addr string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
		dialed <- conn
		return conn, err
	}})
	defer m.Close()
	conn, err := m.Dial(t.Context(), raftport.GuestStream, lis.Addr().String(), "")
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	for side, conn := range map[string]net.Conn{"dialed": <-dialed, "accepted": <-lis.conns} {
		raw, err := conn.(*net.TCPConn).SyscallConn()
		if err != nil {
			t.Fatal(err)
		}
		var idle int
		if err := raw.Control(func(fd uintptr) { idle, err = unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_KEEPIDLE) }); err != nil || idle != 3 {
			t.Errorf("%s: keepalive after %d s, %v", side, idle, err)
		}
	}
}

// recordingListener is a listener that also sends each accepted connection to the test.
type recordingListener struct {
	net.Listener
	conns chan net.Conn
}

func (l recordingListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err == nil {
		l.conns <- conn
	}
	return conn, err
}
