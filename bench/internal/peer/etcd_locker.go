//go:build unix

package peer

import (
	"context"
	"errors"
	"fmt"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"github.com/semanode/sema/internal/testkit/load"
)

// tryTimeout limits each try of an etcdProbe.
const tryTimeout = 100 * time.Millisecond

// etcdLockerFunc returns a worker's Locker. The session, an etcd lease that is renewed for the whole
// run, may be shared with other workers.
type etcdLockerFunc func(s *concurrency.Session, worker int) (load.Locker, error)

// open connects clients, each with a session, and spreads the workers over them.
func (r *etcdRunning) open(ctx context.Context, clients int, endpoints []string, locker etcdLockerFunc) (*Access, error) {
	sessions := make([]*concurrency.Session, clients)
	closeAll := func() error {
		return errors.Join(r.crashed(), concurrently(context.WithoutCancel(ctx), clients, func(_ context.Context, i int) error {
			if sessions[i] == nil {
				return nil
			}
			return errors.Join(sessions[i].Close(), sessions[i].Client().Close())
		}))
	}
	err := concurrently(ctx, clients, func(ctx context.Context, i int) error {
		c, err := r.client(endpoints...)
		if err != nil {
			return err
		}
		if sessions[i], err = newEtcdSession(ctx, c, time.Minute); err != nil { // the library's default TTL
			return errors.Join(err, c.Close())
		}
		return nil
	})
	if err != nil {
		return nil, errors.Join(err, closeAll())
	}
	return &Access{
		Dial:  func(worker int) (load.Locker, error) { return locker(sessions[worker%clients], worker) },
		Close: closeAll,
	}, nil
}

// newEtcdSession returns a session that outlives ctx.
func newEtcdSession(ctx context.Context, c *clientv3.Client, ttl time.Duration) (*concurrency.Session, error) {
	lease, err := c.Grant(ctx, int64(ttl.Seconds()))
	if err != nil {
		return nil, fmt.Errorf("etcd lease: %w", err)
	}
	return concurrency.NewSession(c, concurrency.WithLease(lease.ID))
}

// etcdTxn is the simplest lock: acquire creates a key with a lease if it is absent, and release deletes
// it without checking the holder.
type etcdTxn struct {
	unsupportedLocker
	client *clientv3.Client
	lease  clientv3.LeaseID
	owner  string
}

func newEtcdTxn(s *concurrency.Session, worker int) (load.Locker, error) {
	return &etcdTxn{client: s.Client(), lease: s.Lease(), owner: fmt.Sprintf("worker-%d", worker)}, nil
}

func (l *etcdTxn) TryAcquire(ctx context.Context, name string) (bool, error) {
	resp, err := l.client.Txn(ctx).
		If(clientv3.Compare(clientv3.CreateRevision(name), "=", 0)).
		Then(clientv3.OpPut(name, l.owner, clientv3.WithLease(l.lease))).
		Commit()
	if err != nil {
		return false, err
	}
	return resp.Succeeded, nil
}

func (l *etcdTxn) Release(ctx context.Context, name string) error {
	_, err := l.client.Delete(ctx, name)
	return err
}

// etcdReader is an etcdTxn that reads the key first. etcd logs every transaction, even one whose
// comparison fails, but does not log linearizable reads.
type etcdReader struct{ etcdTxn }

func newEtcdReader(s *concurrency.Session, worker int) (load.Locker, error) {
	return &etcdReader{etcdTxn{client: s.Client(), lease: s.Lease(), owner: fmt.Sprintf("worker-%d", worker)}}, nil
}

func (l *etcdReader) TryAcquire(ctx context.Context, name string) (bool, error) {
	resp, err := l.client.Get(ctx, name, clientv3.WithCountOnly())
	if err != nil || resp.Count > 0 {
		return false, err
	}
	return l.etcdTxn.TryAcquire(ctx, name)
}

// etcdMutex uses the Mutex of etcd's client library.
type etcdMutex struct {
	unsupportedLocker
	session *concurrency.Session
	own     bool // whether the session belongs to this worker alone
	name    string
	mutex   *concurrency.Mutex // the most recently used one, which is for name
}

func newEtcdMutex(s *concurrency.Session, _ int) (load.Locker, error) {
	return &etcdMutex{session: s}, nil
}

// newEtcdWaiter gives the worker its own session, because a Mutex does not exclude other users of the
// same session.
func newEtcdWaiter(s *concurrency.Session, _ int) (load.Locker, error) {
	own, err := concurrency.NewSession(s.Client())
	return &etcdMutex{session: own, own: true}, err
}

// etcdTransfers nests two mutexes. As in newEtcdWaiter, each worker has its own session.
func etcdTransfers(accounts int) etcdLockerFunc {
	return func(s *concurrency.Session, worker int) (load.Locker, error) {
		own, err := concurrency.NewSession(s.Client())
		return newTransferLocker(nest(&etcdMutex{session: own, own: true}, &etcdMutex{session: own}), accounts, worker), err
	}
}

func (l *etcdMutex) TryAcquire(ctx context.Context, name string) (bool, error) {
	l.name = name
	l.mutex = concurrency.NewMutex(l.session, name)
	err := l.mutex.TryLock(ctx)
	if errors.Is(err, concurrency.ErrLocked) {
		return false, nil
	}
	return err == nil, err
}

func (l *etcdMutex) Lock(ctx context.Context, name string) error {
	l.name = name
	l.mutex = concurrency.NewMutex(l.session, name)
	return l.mutex.Lock(ctx)
}

func (l *etcdMutex) Release(ctx context.Context, name string) error {
	if l.mutex == nil || l.name != name {
		return nil
	}
	if err := l.mutex.Unlock(ctx); err != nil && !errors.Is(err, concurrency.ErrLockReleased) {
		return err
	}
	return nil
}

func (l *etcdMutex) Close() error {
	if l.own {
		return l.session.Close()
	}
	return nil
}

// etcdProbe is a client of all nodes that retries until it gets a response. Each try has a timeout,
// because it would otherwise block for seconds at a node that has not yet noticed the loss of the
// leader.
type etcdProbe struct {
	client *clientv3.Client
}

func (r *etcdRunning) Probe(context.Context) (Probe, error) {
	c, err := r.client(r.endpoints...)
	return etcdProbe{c}, err
}

// Acquire uses a new name for every try, because a try that timed out may still have taken effect.
func (p etcdProbe) Acquire(ctx context.Context, name string) error {
	tries := 0
	return until(ctx, "acquire", func() error {
		tries++
		tryCtx, cancel := context.WithTimeout(ctx, tryTimeout)
		defer cancel()
		l := etcdTxn{client: p.client}
		ok, err := l.TryAcquire(tryCtx, fmt.Sprintf("%s/%d", name, tries))
		if err == nil && !ok {
			err = errors.New("an uncontended lock is already held")
		}
		return err
	})
}

func (p etcdProbe) Close() error { return p.client.Close() }
