//go:build unix

package peer

import (
	"context"
	"errors"
	"net"
	"strings"

	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"

	"github.com/semanode/sema/bench/internal/proc"
	"github.com/semanode/sema/internal/lib/network/loopback"
	"github.com/semanode/sema/internal/testkit/load"
)

// StartGateway implements [GatewayStarter].
func (r *semaRunning) StartGateway(ctx context.Context, flags ...string) (*proc.Process, string, error) {
	addr := loopback.FreeAddr()
	args := []string{"redis-gateway", "--listen", addr, "--endpoints", strings.Join(r.endpoints, ",")}
	gateway, err := proc.Start(proc.Spec{Path: r.binary, Args: append(args, flags...), CPUs: r.cpus})
	if err != nil {
		return nil, "", err
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	err = until(ctx, "wait for the gateway", func() error {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
		if err != nil {
			return err
		}
		return conn.Close()
	})
	if err != nil {
		return nil, "", errors.Join(err, gateway.Err(), gateway.Kill())
	}
	return gateway, addr, nil
}

// openGateway starts a Redis gateway for the cluster, and connects redsync to it.
func (r *semaRunning) openGateway(ctx context.Context, workers int) (*Access, error) {
	gateway, addr, err := r.StartGateway(ctx)
	if err != nil {
		return nil, errors.Join(err, r.crashed())
	}
	return openRedsync(ctx, addr, workers, func() error { return errors.Join(r.crashed(), gateway.Err(), gateway.Kill()) })
}

// openRedsync opens a connection to addr for each worker. It calls done if it fails, or else when the Access is closed.
func openRedsync(ctx context.Context, addr string, workers int, done func() error) (*Access, error) {
	c := newRedisClient(addr, nil, workers)
	closeAll := func() error { return errors.Join(c.Close(), done()) }
	if err := fillPool(ctx, c, workers); err != nil {
		return nil, errors.Join(err, closeAll())
	}
	locks := redsync.New(goredis.NewPool(c))
	return &Access{
		Dial:  func(int) (load.Locker, error) { return &redsyncLocker{locks: locks}, nil },
		Close: closeAll,
	}, nil
}

// redsyncLocker holds at most one redsync mutex at a time.
type redsyncLocker struct {
	unsupportedLocker
	locks *redsync.Redsync
	held  *redsync.Mutex
}

func (l *redsyncLocker) TryAcquire(ctx context.Context, name string) (bool, error) {
	mutex := l.locks.NewMutex(name, redsync.WithExpiry(lockTTL))
	err := mutex.TryLockContext(ctx) // releases the lock after a failure
	if _, taken := errors.AsType[*redsync.ErrTaken](err); taken || errors.Is(err, redsync.ErrFailed) {
		return false, nil
	}
	if err == nil {
		l.held = mutex
	}
	return err == nil, err
}

func (l *redsyncLocker) Release(ctx context.Context, _ string) error {
	if l.held == nil {
		return nil
	}
	_, err := l.held.UnlockContext(ctx)
	l.held = nil
	return err
}
