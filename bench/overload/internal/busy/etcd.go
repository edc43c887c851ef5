//go:build linux

package busy

import (
	"context"
	"crypto/tls"
	"errors"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"
)

// etcdLocker is etcd's cheapest lock: acquire creates a key with the client's lease if it is absent, and release
// deletes it. The client library renews the lease.
type etcdLocker struct {
	*clientv3.Client
	name     string
	session  *concurrency.Session // nil before the first acquire and after the lease has expired
	revision int64                // at which the key was created
}

func newEtcdLocker(endpoints []string, tlsConfig *tls.Config, name string) (locker, error) {
	c, err := clientv3.New(clientv3.Config{Endpoints: endpoints, TLS: tlsConfig, Logger: zap.NewNop()})
	return &etcdLocker{Client: c, name: name}, err
}

func (l *etcdLocker) acquire(ctx context.Context) (time.Time, error) {
	return time.Time{}, l.acquireFor(ctx, cycleTTL)
}

func (l *etcdLocker) acquireFor(ctx context.Context, ttl time.Duration) (err error) {
	if l.session == nil {
		l.session, err = concurrency.NewSession(l.Client, concurrency.WithContext(ctx), concurrency.WithTTL(int(ttl.Seconds())))
		if err != nil {
			return err
		}
	}
	resp, err := l.Txn(ctx).
		If(clientv3.Compare(clientv3.CreateRevision(l.name), "=", 0)).
		Then(clientv3.OpPut(l.name, "bench", clientv3.WithLease(l.session.Lease()))).
		Else(clientv3.OpGet(l.name)).
		Commit()
	if errors.Is(err, rpctypes.ErrLeaseNotFound) {
		l.session.Orphan()
		l.session = nil
	}
	if err != nil {
		return err
	}
	if resp.Succeeded {
		l.revision = resp.Header.Revision
		return nil
	}
	key := resp.Responses[0].GetResponseRange().Kvs[0]
	if key.Lease != int64(l.session.Lease()) {
		return errHeld
	}
	l.revision = key.CreateRevision // an earlier try took effect
	return nil
}

func (l *etcdLocker) release(ctx context.Context) error {
	resp, err := l.Delete(ctx, l.name)
	if err == nil && resp.Deleted == 0 {
		return errNotHeld
	}
	return err
}

func (l *etcdLocker) hold(ctx context.Context, ttl time.Duration) (context.Context, error) {
	if err := l.acquireFor(ctx, ttl); err != nil {
		return nil, err
	}
	return l.session.Ctx(), nil
}

func (l *etcdLocker) stillHeld(ctx context.Context) (bool, error) {
	resp, err := l.Get(ctx, l.name)
	if err != nil {
		return false, err
	}
	return len(resp.Kvs) == 1 && resp.Kvs[0].CreateRevision == l.revision, nil
}
