package access

import (
	"context"
	"io"
	"net"
	"testing"
	"time"
)

func TestCanceledFetchClosesAStalledHandshake(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	ended := make(chan error, 1)
	go func() {
		conn, err := listener.Accept()
		if err == nil {
			defer conn.Close()
			_ = conn.SetDeadline(time.Now().Add(time.Minute))
			_, _ = conn.Read(make([]byte, 1)) // the handshake has begun
			cancel()
			_, err = io.Copy(io.Discard, conn)
		}
		ended <- err
	}()
	if _, err := (keyLocation{keys: "https://" + listener.Addr().String()}).read(ctx); err == nil {
		t.Error("the fetch succeeded")
	}
	if err := <-ended; err != nil {
		t.Errorf("the node did not close its connection: %v", err)
	}
}
