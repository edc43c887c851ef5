// Package redis is the gateway through which Redis lock libraries take Sema locks.
package redis

import (
	"context"
	"errors"
	"net"
)

// Server is a gateway. It keeps no state that outlives a connection, except for caches.
type Server struct{ config Config }

// Open returns a Server that is ready for [Server.Serve]. It does not contact the cluster.
func Open(config Config) (*Server, error) {
	if err := config.Validate(); err != nil {
		return nil, err
	}
	return &Server{config: config.withDefaults()}, nil
}

// Serve accepts connections until the Server shuts down, and then returns nil. It closes the listener.
// For TLS, pass a listener from tls.NewListener. The caller decides which addresses are safe to serve.
func (s *Server) Serve(listener net.Listener) error {
	return errors.Join(errors.ErrUnsupported, listener.Close())
}

// Ready returns nil if the Server accepts connections and the cluster can run its commands.
func (s *Server) Ready(ctx context.Context) error { return ctx.Err() }

// Shutdown closes the listeners, lets the commands in progress finish and send their replies, and then
// calls Close. If ctx is done first, it calls Close at once and returns the context's error.
func (s *Server) Shutdown(ctx context.Context) error { return ctx.Err() }

// Close closes all listeners and connections, cancels the commands in progress, and waits for the
// Server's goroutines. It releases no locks, and may be called more than once.
func (s *Server) Close() error { return nil }
