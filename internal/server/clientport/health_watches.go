package clientport

import (
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"github.com/semanode/sema/internal/wire/semav1"
)

// Health watches need no authentication, and each costs goroutines and about 20 KB for as long as the
// client keeps it open, so their number is limited.
const (
	MaxWatches     = 1000 // per server
	MaxConnWatches = 8    // per connection; a client needs one for each of the two services
)

// LimitWatches is a [grpc.StreamServerInterceptor] that enforces [MaxWatches] and [MaxConnWatches].
func (p *Port) LimitWatches(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
	if info.FullMethod != healthv1.Health_Watch_FullMethodName {
		return handle(srv, stream)
	}
	if conn := connOf(stream.Context()); conn != nil {
		if !conn.watches.add(MaxConnWatches) {
			return status.Errorf(codes.ResourceExhausted, "this connection has reached its limit of %d health watches", MaxConnWatches)
		}
		defer conn.watches.done()
	}
	if !p.watches.add(MaxWatches) {
		return status.Errorf(codes.ResourceExhausted, "the node has reached its limit of %d health watches: use Check instead", MaxWatches)
	}
	defer p.watches.done()
	return handle(srv, watchStream{stream})
}

// watchStream maps all unknown service names to a single one. gRPC's health server remembers every name
// that was ever watched, so clients could otherwise exhaust its memory.
type watchStream struct{ grpc.ServerStream }

func (s watchStream) RecvMsg(m any) error {
	err := s.ServerStream.RecvMsg(m)
	if req, ok := m.(*healthv1.HealthCheckRequest); ok && req.Service != "" && req.Service != semav1.Sema_ServiceDesc.ServiceName {
		req.Service = "unknown"
	}
	return err
}

type counter struct {
	mu   sync.Mutex
	open int
}

// add increments the counter and returns true, unless it has reached the limit.
func (c *counter) add(limit int) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.open >= limit {
		return false
	}
	c.open++
	return true
}

func (c *counter) done() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.open--
}
