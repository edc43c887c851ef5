package client_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/credentials"

	"github.com/semanode/sema/client"
)

// terminatingProxy terminates TLS and forwards TCP.
type terminatingProxy struct {
	frozenUpTo atomic.Int64 // the number of the last connection whose node is frozen
}

func (p *terminatingProxy) serve(ctx context.Context, lis net.Listener, target string) {
	config := &tls.Config{Certificates: []tls.Certificate{certificate}, NextProtos: []string{"h2"}}
	for number := int64(1); ; number++ {
		conn, err := lis.Accept()
		if err != nil {
			return
		}
		go p.forward(ctx, tls.Server(conn, config), target, number)
	}
}

func (p *terminatingProxy) forward(ctx context.Context, from *tls.Conn, target string, number int64) {
	defer from.NetConn().Close()
	if from.Handshake() != nil {
		return
	}
	to, err := dialNode(ctx, target)
	if err != nil {
		return
	}
	go func() {
		defer to.Close()
		_, _ = io.Copy(to, from)
	}()
	data := make([]byte, 4096)
	for err == nil {
		var n int
		n, err = to.Read(data)
		if err == nil && number > p.frozenUpTo.Load() {
			_, err = from.Write(data[:n])
		}
	}
}

func TestSpareLeavesFrozenNodeAfterProxysTLSHandshake(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		lis, addr, err := listen("127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer lis.Close()
		var p terminatingProxy
		go p.serve(t.Context(), lis, serve(t, nil).addr)
		roots := x509.NewCertPool()
		roots.AddCert(certificate.Leaf)
		c := dialWith(t, client.Config{Endpoints: []string{addr}, Credentials: credentials.NewTLS(&tls.Config{RootCAs: roots})})
		mustAcquire(t, c, "first")

		p.frozenUpTo.Store(2) // the spare connection goes to the frozen node too
		const queueGrace = 5 * time.Second
		if _, err := c.AcquireWait(withTimeout(t, queueGrace), "second", "me", timeout, nil); err != nil {
			t.Error(err)
		}
	})
}
