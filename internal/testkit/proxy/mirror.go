package proxy

import (
	"context"
	"net"
	"slices"
	"sync"
)

// mirror records the requests of a connection and copies them to a second connection on demand. The copy starts at
// the first byte, so it is valid in any protocol without encryption.
type mirror struct {
	proxy *Proxy

	mu       sync.Mutex
	conn     net.Conn // nil until the first flush
	recorded []byte
	flushed  int // the length of recorded at the last flush
	received []byte
}

func (m *mirror) record(data []byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.recorded = append(m.recorded, data...)
}

// requests returns everything that was recorded. The caller must not modify it.
func (m *mirror) requests() []byte {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.recorded
}

// flush sends the requests that were recorded since the last flush. It ignores errors: the caller notices them as
// missing responses.
func (m *mirror) flush() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.conn == nil {
		conn, err := m.proxy.dial(m.proxy.ctx)
		if err != nil {
			return
		}
		m.conn = conn
		context.AfterFunc(m.proxy.ctx, func() { _ = conn.Close() })
		m.proxy.wg.Go(func() { m.receive(conn) })
	}
	_, _ = m.conn.Write(m.recorded[m.flushed:])
	m.flushed = len(m.recorded)
}

func (m *mirror) responses() []byte {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.received)
}

func (m *mirror) receive(conn net.Conn) {
	buf := make([]byte, 4<<10)
	for {
		n, err := conn.Read(buf)
		if err != nil {
			return
		}
		m.mu.Lock()
		m.received = append(m.received, buf[:n]...)
		m.mu.Unlock()
	}
}
