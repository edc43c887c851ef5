//go:build linux

package busy

import (
	"context"
	"crypto/tls"
	"errors"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
)

// grpcLocker uses Sema's Go client with default settings.
type grpcLocker struct {
	*client.Client
	name  string
	token uint64 // set by hold
}

func newGRPCLocker(endpoints []string, tlsConfig *tls.Config, name string) (locker, error) {
	c, err := client.New(client.Config{Endpoints: endpoints, TLS: tlsConfig})
	return &grpcLocker{Client: c, name: name}, err
}

func (l *grpcLocker) acquire(ctx context.Context) (time.Time, error) {
	info, err := l.Acquire(ctx, l.name, "bench", cycleTTL)
	if err == nil && info.Status != sema.Acquired {
		err = errHeld
	}
	return info.CreatedAt, err
}

func (l *grpcLocker) release(ctx context.Context) error {
	err := l.Release(ctx, l.name)
	if errors.Is(err, sema.ErrNotHeld) {
		return errNotHeld
	}
	return err
}

func (l *grpcLocker) hold(ctx context.Context, ttl time.Duration) (context.Context, error) {
	lock, err := l.Lock(ctx, l.name, client.LockOptions{Timeout: ttl})
	if err != nil {
		return nil, err
	}
	l.token = lock.Token()
	return lock.Context(), nil
}

func (l *grpcLocker) stillHeld(ctx context.Context) (bool, error) {
	info, err := l.Get(ctx, l.name)
	if errors.Is(err, sema.ErrNotFound) {
		return false, nil
	}
	return info.Token == l.token && !info.Expired, err
}
