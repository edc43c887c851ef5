package raftport_test

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/test/bufconn"

	"github.com/semanode/sema/internal/server/raftport"
	"github.com/semanode/sema/internal/testutil"
)

func TestMuxSeparatesStreamKinds(t *testing.T) {
	a := newMux(t, 1)
	b := newMux(t, 1)
	for _, kind := range []raftport.StreamKind{raftport.RaftStream, raftport.GRPCStream, raftport.GuestStream} {
		lis := b.Listener(kind)
		go func() {
			conn, err := lis.Accept()
			if err == nil {
				_, _ = conn.Write([]byte{byte(kind)})
				_ = conn.Close()
			}
		}()
		conn, err := a.Dial(context.Background(), kind, b.Addr().String(), "")
		if err != nil {
			t.Fatal(err)
		}
		if got, err := io.ReadAll(conn); err != nil || len(got) != 1 || got[0] != byte(kind) {
			t.Fatalf("stream %d reached %v, %v", kind, got, err)
		}
		conn.Close()
	}
}

func TestMuxRejectsInvalidHello(t *testing.T) {
	m := newMux(t, 1)
	t.Run("another cluster", func(t *testing.T) {
		_, err := newMux(t, 2).Dial(context.Background(), raftport.RaftStream, m.Addr().String(), "")
		if err == nil || !strings.Contains(err.Error(), "belongs to another cluster") {
			t.Fatal(err)
		}
	})
	t.Run("another kind", func(t *testing.T) {
		_, err := newMux(t, 1).Dial(context.Background(), 99, m.Addr().String(), "")
		if err == nil || !strings.Contains(err.Error(), "handshake rejected") {
			t.Fatal(err)
		}
	})
	for name, hello := range map[string]string{
		"http": "GET / HTTP/1.1\r\nHost: localhost\r\n\r\n",
		"tls":  "\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03" + strings.Repeat("x", 32),
	} {
		t.Run(name, func(t *testing.T) {
			conn, err := net.Dial("tcp", m.Addr().String())
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			if _, err := conn.Write([]byte(hello)); err != nil {
				t.Fatal(err)
			}
			if err := conn.SetReadDeadline(time.Now().Add(testutil.Timeout)); err != nil {
				t.Fatal(err)
			}
			// A connection that is closed with unread data may also be reset.
			if n, err := conn.Read(make([]byte, 1)); n != 0 || errors.Is(err, os.ErrDeadlineExceeded) {
				t.Fatalf("got a response to an invalid hello: %d bytes, %v", n, err)
			}
		})
	}
}

func TestMuxCloseBreaksConnections(t *testing.T) {
	a := newMux(t, 1)
	b := newMux(t, 1)
	accepted := make(chan net.Conn, 1)
	lis := b.Listener(raftport.RaftStream)
	go func() {
		if conn, err := lis.Accept(); err == nil {
			accepted <- conn
		}
	}()
	conn, err := a.Dial(context.Background(), raftport.RaftStream, b.Addr().String(), "n1")
	if err != nil {
		t.Fatal(err)
	}
	<-accepted
	if err := b.Close(); err != nil {
		t.Fatal(err)
	}
	if err := conn.SetReadDeadline(time.Now().Add(testutil.Timeout)); err != nil {
		t.Fatal(err)
	}
	if _, err := conn.Read(make([]byte, 1)); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("the connection outlives its mux: %v", err)
	}
	if _, err := a.Dial(context.Background(), raftport.RaftStream, b.Addr().String(), "n1"); err == nil {
		t.Fatal("a closed mux was reached")
	}
	if err := b.Close(); err != nil {
		t.Fatalf("closing twice: %v", err)
	}
}

// Close immediately ends a dial to a node that does not respond.
func TestMuxCloseEndsDials(t *testing.T) {
	dialling := make(chan struct{})
	m := raftport.NewMux(raftport.MuxConfig{Listener: listen(t), Dial: func(ctx context.Context, _ string) (net.Conn, error) {
		close(dialling)
		<-ctx.Done()
		return nil, ctx.Err()
	}})
	m.Admit("n1")
	ended := make(chan error, 1)
	go func() {
		_, err := m.Dial(context.Background(), raftport.RaftStream, "n2:7373", "n2")
		ended <- err
	}()
	<-dialling
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	if err := <-ended; err == nil {
		t.Fatal("Dial succeeded after Close")
	}
}

// The port rejects raft connections until its node is a member, and those for another member that
// previously had this address.
func TestMuxChecksTheMember(t *testing.T) {
	const known, admitted = 1, 2 // how far the node has progressed toward membership
	for _, c := range []struct {
		name     string
		progress int
		kind     raftport.StreamKind
		member   string
		want     string // substring of the error; "" for success
	}{
		{"discovery, cluster unknown", 0, raftport.GuestStream, "", ""},
		{"gRPC, cluster unknown", 0, raftport.GRPCStream, "", "not a member"},
		{"raft, cluster unknown", 0, raftport.RaftStream, "n1", "not a member"},
		{"discovery, not yet a member", known, raftport.GuestStream, "", ""},
		{"gRPC, not yet a member", known, raftport.GRPCStream, "", ""},
		{"gRPC for a member, not yet a member", known, raftport.GRPCStream, "n1", "not a member"},
		{"raft, not yet a member", known, raftport.RaftStream, "n1", "not a member"},
		{"raft", admitted, raftport.RaftStream, "n1", ""},
		{"raft, for the same ID with a previous disk", admitted, raftport.RaftStream, "n1@00", "another node"},
		{"raft, for another member", admitted, raftport.RaftStream, "n2", "another node"},
		{"raft, for an overlong name", admitted, raftport.RaftStream, strings.Repeat("n", 129), "too long"},
		{"gRPC, for any member", admitted, raftport.GRPCStream, "", ""},
		{"gRPC, for this member", admitted, raftport.GRPCStream, "n1", ""},
		{"gRPC, for another member", admitted, raftport.GRPCStream, "n2", "another node"},
	} {
		t.Run(c.name, func(t *testing.T) {
			m := raftport.NewMux(raftport.MuxConfig{Listener: listen(t)})
			defer m.Close()
			if c.progress >= known {
				m.Found([16]byte{1})
			}
			if c.progress >= admitted {
				m.Admit("n1")
			}
			streams := m.Listener(c.kind)
			go streams.Accept() // until m is closed
			conn, err := newMux(t, 1).Dial(context.Background(), c.kind, m.Addr().String(), c.member)
			if err == nil {
				conn.Close()
			}
			wrongError := err != nil && !strings.Contains(err.Error(), c.want)
			if (err == nil) != (c.want == "") || wrongError {
				t.Errorf("got %v, want %q", err, c.want)
			}
		})
	}
	t.Run("a restarted member", func(t *testing.T) {
		m := raftport.NewMux(raftport.MuxConfig{Listener: listen(t), Returning: true})
		defer m.Close()
		for _, known := range []bool{false, true} {
			if known {
				m.Found([16]byte{1})
			}
			if _, err := newMux(t, 1).Dial(context.Background(), raftport.RaftStream, m.Addr().String(), "n1"); err == nil || !strings.Contains(err.Error(), "the node is starting") {
				t.Errorf("got %v", err)
			}
		}
	})
	t.Run("a non-member cannot dial raft", func(t *testing.T) {
		m := raftport.NewMux(raftport.MuxConfig{Listener: listen(t)})
		defer m.Close()
		m.Found([16]byte{1})
		if _, err := m.Dial(context.Background(), raftport.RaftStream, newMux(t, 1).Addr().String(), "n1"); err == nil || !strings.Contains(err.Error(), "not a member") {
			t.Errorf("got %v", err)
		}
	})
}

// A connection is closed if no listener accepts its stream kind in time.
func TestUnacceptedStreamIsClosed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		lis := bufconn.Listen(1 << 10)
		m := raftport.NewMux(raftport.MuxConfig{Listener: lis, Dial: func(ctx context.Context, _ string) (net.Conn, error) {
			return lis.DialContext(ctx)
		}})
		defer m.Close()
		conn, err := m.Dial(t.Context(), raftport.GuestStream, "itself", "")
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		start := time.Now()
		if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, io.EOF) || time.Since(start) != 3*time.Second {
			t.Errorf("got %v after %v, want EOF after 3s", err, time.Since(start))
		}
	})
}
