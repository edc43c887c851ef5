package delay

import (
	"bytes"
	"context"
	"io"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/semanode/sema/internal/lib/network/loopback"
)

// Network is a set of TCP proxies on loopback that delay each direction by half a round trip.
// It does not delay TCP's handshake.
type Network struct {
	oneWay time.Duration
	ctx    context.Context // canceled by Close
	cancel context.CancelFunc
	wg     sync.WaitGroup
}

// NewNetwork returns a Network, which the caller must close.
func NewNetwork(roundTrip time.Duration) *Network {
	n := &Network{oneWay: roundTrip / 2}
	n.ctx, n.cancel = context.WithCancel(context.Background())
	return n
}

// Close closes all proxies and their connections, and waits for their goroutines.
func (n *Network) Close() {
	n.cancel()
	n.wg.Wait()
}

// Proxy starts a proxy for target and returns its address.
func (n *Network) Proxy(target string) (string, error) {
	return n.serve(func(client net.Conn) {
		server, err := new(net.Dialer).DialContext(n.ctx, "tcp", target)
		if err != nil {
			return // the client sees its connection close
		}
		defer context.AfterFunc(n.ctx, func() { _ = server.Close() })()
		n.wg.Go(func() { n.relay(client, server) })
		n.relay(server, client)
	})
}

// serve listens on a free address until Close, and calls handle for each connection.
func (n *Network) serve(handle func(net.Conn)) (addr string, _ error) {
	listener, err := net.Listen("tcp", loopback.FreeAddr())
	if err != nil {
		return "", err
	}
	context.AfterFunc(n.ctx, func() { _ = listener.Close() })
	n.wg.Go(func() {
		defer listener.Close()
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			n.wg.Go(func() {
				defer conn.Close()
				defer context.AfterFunc(n.ctx, func() { _ = conn.Close() })()
				handle(conn)
			})
		}
	})
	return listener.Addr().String(), nil
}

// relay copies one direction until it ends, and then closes both connections.
func (n *Network) relay(from, to net.Conn) {
	closeBoth := func() {
		_ = from.Close()
		_ = to.Close()
	}
	defer closeBoth()
	buffer := make([]byte, 64<<10)
	read := func() ([]byte, error) {
		size, err := from.Read(buffer)
		return bytes.Clone(buffer[:size]), err
	}
	write := func(data []byte) error {
		_, err := to.Write(data)
		return err
	}
	_ = forward(n.oneWay, read, write, closeBoth) // both ends see their connection close
}

// MeasureRoundTrip returns the median time of an echo through a proxy.
func (n *Network) MeasureRoundTrip() (time.Duration, error) {
	echo, err := n.serve(func(conn net.Conn) { _, _ = io.Copy(conn, conn) })
	if err != nil {
		return 0, err
	}
	addr, err := n.Proxy(echo)
	if err != nil {
		return 0, err
	}
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(time.Minute)); err != nil {
		return 0, err
	}
	message := []byte{0}
	took := make([]time.Duration, 31)
	for i := range took {
		began := time.Now()
		if _, err := conn.Write(message); err != nil {
			return 0, err
		}
		if _, err := conn.Read(message); err != nil {
			return 0, err
		}
		took[i] = time.Since(began)
	}
	slices.Sort(took)
	return took[len(took)/2], nil
}
