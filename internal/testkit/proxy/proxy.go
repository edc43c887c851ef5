// Package proxy is a TCP proxy that injects network faults.
//
// It treats traffic as bytes, so the same faults apply to HTTP, gRPC and Raft. A request is data from the side that
// dialed, and a response is data from the target.
package proxy

import (
	"context"
	"net"
	"slices"
	"sync"
	"sync/atomic"
)

// Proxy forwards connections to one target. Its methods are safe for concurrent use.
type Proxy struct {
	listener net.Listener
	dial     Dialer
	record   bool
	ctx      context.Context // canceled by Close
	cancel   context.CancelFunc
	wg       sync.WaitGroup

	rejectHTTP2 atomic.Bool
	rejected    atomic.Int64

	mu     sync.Mutex
	conns  []*conn // including closed ones if record is set, for Replay
	active []*Injection
}

// A Dialer opens a connection to the target.
type Dialer func(context.Context) (net.Conn, error)

// Listen starts a proxy from addr to the connections that dial opens.
func Listen(addr string, dial Dialer) (*Proxy, error) { return listen(addr, dial, false) }

// ListenAndRecord starts a proxy from addr to target that keeps all requests in memory, as [Duplicate],
// [Proxy.Replay] and [Proxy.SentOverHTTP2] require.
func ListenAndRecord(addr, target string) (*Proxy, error) {
	return listen(addr, func(ctx context.Context) (net.Conn, error) { return new(net.Dialer).DialContext(ctx, "tcp", target) }, true)
}

func listen(addr string, dial Dialer, record bool) (*Proxy, error) {
	listener, err := net.Listen("tcp", addr)
	if err != nil {
		return nil, err
	}
	p := &Proxy{listener: listener, dial: dial, record: record}
	p.ctx, p.cancel = context.WithCancel(context.Background())
	p.wg.Go(p.accept)
	return p, nil
}

// Addr returns the address on which the proxy listens.
func (p *Proxy) Addr() string { return p.listener.Addr().String() }

// Close closes all connections and waits for the proxy's goroutines.
func (p *Proxy) Close() {
	p.cancel()
	_ = p.listener.Close()
	p.wg.Wait()
}

// Reopen starts a new proxy with the address and the target of a closed one.
func (p *Proxy) Reopen() (*Proxy, error) { return listen(p.Addr(), p.dial, p.record) }

// Disconnect closes all current connections and returns how many were open. Stalled data is lost.
func (p *Proxy) Disconnect() (open int) {
	for _, c := range p.connections() {
		if c.ctx.Err() == nil {
			c.close()
			open++
		}
	}
	return open
}

// Replay sends every request since the proxy started to the target again, over new connections. It returns the
// responses that have arrived for the copies, and can be called repeatedly to collect more: no data is copied twice.
func (p *Proxy) Replay() (responses []byte) {
	for _, c := range p.connections() {
		c.mirror.flush()
		responses = append(responses, c.mirror.responses()...)
	}
	return responses
}

func (p *Proxy) connections() []*conn {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.conns)
}

func (p *Proxy) accept() {
	for {
		client, err := p.listener.Accept()
		if err != nil {
			return
		}
		p.wg.Go(func() { p.serve(client) })
	}
}

func (p *Proxy) serve(client net.Conn) {
	server, err := p.dial(p.ctx)
	if err != nil {
		_ = client.Close()
		return
	}
	c := newConn(p, client, server)
	p.mu.Lock()
	p.conns = slices.DeleteFunc(p.conns, func(old *conn) bool { return !p.record && old.ctx.Err() != nil })
	p.conns = append(p.conns, c)
	p.mu.Unlock()
	c.run()
}
