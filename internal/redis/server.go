// Package redis is the gateway through which Redis lock libraries take Sema locks. It handles connections, the
// handshake and limits. Package keyspace turns commands into requests to the cluster.
package redis

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/semanode/sema/internal/lib/network/connlimit"
	"github.com/semanode/sema/internal/redis/keyspace"
	"github.com/semanode/sema/internal/redis/script"
)

const (
	// maxRejecting limits the connections beyond Config.MaxConnections that are being sent an error.
	maxRejecting = 64
	// acceptPause is the wait after a temporary failure to accept, such as a lack of file descriptors.
	acceptPause = 50 * time.Millisecond
)

// Server is a gateway. It keeps no state that outlives a connection, except for caches.
type Server struct {
	config       Config
	passwordHash atomic.Pointer[[sha256.Size]byte]
	keyspace     *keyspace.Keyspace
	scripts      *script.Cache
	scriptSlots  scriptSlots
	queuedBytes  atomic.Int64 // of the commands that wait in all connections
	readiness    readiness
	metrics      *metrics

	ctx      context.Context // canceled by Close
	cancel   context.CancelFunc
	draining chan struct{}  // closed, with mu held, when shutdown begins
	running  sync.WaitGroup // Serve calls and connections

	mu              sync.Mutex
	listeners       []net.Listener
	conns           map[*conn]struct{}
	unauthenticated *connlimit.FIFO
	rejecting       int
	lastID          int64
}

// Open returns a Server that is ready for [Server.Serve]. It does not contact the cluster.
func Open(config Config) (*Server, error) {
	if err := config.Validate(); err != nil {
		return nil, err
	}
	s := &Server{
		config:          config.withDefaults(),
		scripts:         script.NewCache(),
		scriptSlots:     newScriptSlots(),
		readiness:       readiness{turn: make(chan struct{}, 1)},
		draining:        make(chan struct{}),
		conns:           make(map[*conn]struct{}),
		unauthenticated: connlimit.NewFIFO(connlimit.MaxPending),
	}
	s.SetPassword(config.Password)
	s.metrics = newMetrics(s)
	s.keyspace = keyspace.New(measuredSwapper{config.Backend, s.metrics}, config.AllowPlainSet, s.config.Logger)
	if config.Metrics != nil {
		if err := config.Metrics.Register(s.metrics); err != nil {
			return nil, fmt.Errorf("register the gateway's metrics: %w", err)
		}
	}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s, nil
}

// SetPassword replaces the password of a Server that was opened with one. Authenticated connections stay open.
func (s *Server) SetPassword(password string) {
	hash := sha256.Sum256([]byte(password))
	s.passwordHash.Store(&hash)
}

// Serve accepts connections until the Server shuts down, and then returns nil. It closes the listener.
// For TLS, pass a listener from tls.NewListener. The caller decides which addresses are safe to serve.
func (s *Server) Serve(listener net.Listener) error {
	defer listener.Close()
	s.mu.Lock()
	if s.isDraining() {
		s.mu.Unlock()
		return nil
	}
	s.listeners = append(s.listeners, listener)
	s.running.Add(1)
	s.mu.Unlock()
	defer s.running.Done()

	for failing := false; ; {
		socket, err := listener.Accept()
		var temporary interface{ Temporary() bool }
		switch {
		case err == nil:
			failing = false
			s.admit(socket)
		case s.isDraining():
			return nil
		case errors.As(err, &temporary) && temporary.Temporary():
			if !failing {
				s.config.Logger.Warn("cannot accept Redis connections", "error", err)
			}
			failing = true
			time.Sleep(acceptPause)
		default:
			return fmt.Errorf("accept Redis connections: %w", err)
		}
	}
}

// admit serves or rejects a new connection. A full server first evicts the oldest unauthenticated connection,
// so that peers without the password cannot lock out clients.
func (s *Server) admit(socket net.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.isDraining() {
		abort(socket)
		return
	}
	if len(s.conns) >= s.config.MaxConnections {
		s.metrics.limited("connections")
		evicted := s.unauthenticated.Evict()
		if evicted == nil {
			s.rejectLocked(socket)
			return
		}
		s.evictLocked(evicted.(*conn))
	}
	s.lastID++
	c := newConn(s, socket, s.lastID)
	s.conns[c] = struct{}{}
	if !c.authenticated {
		var evicted net.Conn
		if c.pending, evicted = s.unauthenticated.Add(c); evicted != nil {
			s.metrics.limited("connections")
			s.evictLocked(evicted.(*conn))
		}
	}
	s.running.Go(func() {
		c.serve()
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.conns, c)
	})
}

// endAuthentication exempts a connection from eviction. It may be called more than once.
func (s *Server) endAuthentication(c *conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unauthenticated.Remove(c.pending)
}

func (s *Server) evictLocked(c *conn) {
	abort(c.Conn)
	delete(s.conns, c)
}

func (s *Server) rejectLocked(socket net.Conn) {
	if s.rejecting == maxRejecting {
		abort(socket)
		return
	}
	s.rejecting++
	s.running.Go(func() {
		stop := context.AfterFunc(s.ctx, func() { abort(socket) })
		defer stop()
		_ = socket.SetDeadline(time.Now().Add(lingerTimeout))
		if _, err := socket.Write([]byte("-ERR max number of clients reached\r\n")); err == nil && closeWrite(socket) {
			discard(socket)
		}
		abort(socket)
		s.mu.Lock()
		defer s.mu.Unlock()
		s.rejecting--
	})
}

// abort closes a connection without blocking, which closing a TLS connection could.
func abort(socket net.Conn) { _ = withoutTLS(socket).Close() }

func withoutTLS(socket net.Conn) net.Conn {
	if secure, ok := socket.(*tls.Conn); ok {
		return secure.NetConn()
	}
	return socket
}

func (s *Server) isDraining() bool {
	select {
	case <-s.draining:
		return true
	default:
		return false
	}
}

// drain stops the Server from accepting connections and starting commands.
func (s *Server) drain() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.isDraining() {
		return
	}
	close(s.draining)
	for _, listener := range s.listeners {
		_ = listener.Close()
	}
	for c := s.unauthenticated.Evict(); c != nil; c = s.unauthenticated.Evict() {
		s.evictLocked(c.(*conn))
	}
	for c := range s.conns {
		c.queue.changed.notify()
	}
}

// Shutdown closes the listeners, lets the commands in progress finish and send their replies, and then
// calls Close. If ctx is done first, it calls Close at once and returns the context's error.
func (s *Server) Shutdown(ctx context.Context) error {
	s.drain()
	stop := context.AfterFunc(ctx, s.cancel)
	s.running.Wait()
	var err error
	if !stop() {
		err = ctx.Err()
	}
	return errors.Join(err, s.Close())
}

// Close closes all listeners and connections, cancels the commands in progress, and waits for the
// Server's goroutines. It releases no locks, and may be called more than once.
func (s *Server) Close() error {
	s.drain()
	s.cancel()
	s.running.Wait()
	s.metrics.unregister()
	return nil
}
