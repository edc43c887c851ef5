package client_test

import (
	"context"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc/test/bufconn"
)

// memNetwork is an in-memory network. It lets tests run in virtual time, where a busy machine cannot
// cause timeouts.
type memNetwork struct {
	mu        sync.Mutex
	listeners map[string]*bufconn.Listener
	last      int
}

// virtual wraps a test so that it runs in virtual time on an in-memory network. Such tests must not be
// parallel, because they share the variable network.
func virtual(test func(t *testing.T)) func(t *testing.T) {
	return func(t *testing.T) { runVirtual(t, test) }
}

// runVirtual runs a test in virtual time on an in-memory network.
func runVirtual(t *testing.T, test func(t *testing.T)) {
	network.Store(&memNetwork{listeners: map[string]*bufconn.Listener{}})
	defer network.Store(nil) // not earlier: gRPC may dial after Close, until the bubble's goroutines have exited
	synctest.Test(t, test)
}

// network is the current test's in-memory network. If it is nil, nodes listen on loopback.
var network atomic.Pointer[memNetwork]

func listen(addr string) (net.Listener, string, error) {
	m := network.Load()
	if m == nil {
		lis, err := net.Listen("tcp", addr)
		if err != nil {
			return nil, "", err
		}
		return lis, lis.Addr().String(), nil
	}
	lis, at := m.listen(addr)
	return lis, at, nil
}

// listen listens on addr, or on an unused address if the port is 0.
func (m *memNetwork) listen(addr string) (*bufconn.Listener, string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if host, port, _ := net.SplitHostPort(addr); port == "0" {
		m.last++
		addr = fmt.Sprintf("%s:%d", host, m.last)
	}
	m.listeners[addr] = bufconn.Listen(1 << 16)
	return m.listeners[addr], addr
}

// dialNode connects to a test node. On the in-memory network, it fails immediately if nothing is
// listening.
func dialNode(ctx context.Context, addr string) (net.Conn, error) {
	m := network.Load()
	if m == nil {
		return new(net.Dialer).DialContext(ctx, "tcp", addr)
	}
	m.mu.Lock()
	lis := m.listeners[addr]
	m.mu.Unlock()
	if lis != nil {
		if conn, err := lis.DialContext(ctx); err == nil || ctx.Err() != nil {
			return conn, err
		}
	}
	return nil, fmt.Errorf("dial tcp %s: connect: connection refused", addr)
}
