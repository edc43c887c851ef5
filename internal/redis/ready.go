package redis

import (
	"context"
	"errors"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/wire"
)

const (
	// probeName is the name that a readiness check reads.
	probeName = "redis-gateway/ready"
	// probeInterval is how long a successful check stays valid, which limits the load from frequent probes.
	probeInterval = time.Second
)

var errShuttingDown = errors.New("the gateway is shutting down")

type readiness struct {
	turn       chan struct{} // has an element while a check runs, and guards validUntil
	validUntil time.Time
}

// Ready returns nil if the Server accepts connections and the cluster can run its commands.
func (s *Server) Ready(ctx context.Context) error {
	if s.isDraining() {
		return errShuttingDown
	}
	ctx, cancel := context.WithTimeout(ctx, s.config.CommandTimeout)
	defer cancel()
	select {
	case s.readiness.turn <- struct{}{}:
		defer func() { <-s.readiness.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if time.Now().Before(s.readiness.validUntil) {
		return nil
	}
	if err := s.probe(ctx); err != nil {
		return err
	}
	s.readiness.validUntil = time.Now().Add(probeInterval)
	return nil
}

// probe reads a name, which tests the credentials, the quorum and the feature level. As a retry, it goes through the log, and
// so tests the disks too. If the access file limits the gateway to other names, probe only checks that the cluster
// has a leader.
func (s *Server) probe(ctx context.Context) error {
	attempt := s.keyspace.BeginAttempt()
	defer attempt.End()
	_, err := s.config.Backend.Swap(ctx, wire.SwapRequest{Steps: []wire.SwapStep{{Name: probeName}}, Attempt: attempt.Attempt, Retry: true})
	if !errors.Is(err, sema.ErrDenied) {
		return err
	}
	status, err := s.config.Backend.Status(ctx, wire.StatusRequest{})
	if errors.Is(err, sema.ErrDenied) {
		return nil // a node accepted the credentials, and they allow no other check
	}
	if err != nil {
		return err
	}
	for _, node := range status.Nodes {
		if node.Leader {
			return nil
		}
	}
	return sema.ErrNoLeader
}
