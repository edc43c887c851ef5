//go:build unix

package peer

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/semanode/sema/bench/internal/workload"
	"github.com/semanode/sema/internal/testkit/load"
)

// httpLockerFunc returns a worker's Locker, which uses c.
type httpLockerFunc func(ctx context.Context, c *httpConn, worker int) (load.Locker, error)

// httpVariant gives each worker its own connection to the leader, or to the same follower.
func httpVariant(column string, clients workload.Clients, cluster Cluster, endpoints []string, crashed func() error,
	locker httpLockerFunc) Variant {
	return Variant{Column: column, Open: func(ctx context.Context, _ int) (*Access, error) {
		nodes, err := leaderFirst(ctx, cluster, endpoints)
		if err != nil {
			return nil, err
		}
		if clients == workload.HTTPFollower {
			if nodes = nodes[1:]; len(nodes) == 0 {
				return nil, errors.New("a single node has no follower")
			}
		}
		var conns []*httpConn
		return &Access{
			Dial: func(worker int) (load.Locker, error) {
				c, err := dialHTTP(ctx, nodes[0])
				if err != nil {
					return nil, err
				}
				conns = append(conns, c)
				return locker(ctx, c, worker)
			},
			Close: func() error {
				errs := []error{crashed()}
				for _, c := range conns {
					errs = append(errs, c.conn.Close())
				}
				return errors.Join(errs...)
			},
		}, nil
	}}
}

// semaOverHTTP uses Sema's HTTP API.
type semaOverHTTP struct {
	unsupportedLocker
	*httpConn
	owner string
	token string // of the last grant
}

func newSemaOverHTTP(_ context.Context, c *httpConn, worker int) (load.Locker, error) {
	return &semaOverHTTP{httpConn: c, owner: fmt.Sprintf("worker-%d", worker)}, nil
}

func (l *semaOverHTTP) TryAcquire(ctx context.Context, name string) (bool, error) {
	var got struct{ Token string }
	err := l.post(ctx, "/v1/acquire", map[string]string{"name": name, "owner": l.owner}, &got)
	if rejected, ok := errors.AsType[*statusError](err); ok && rejected.status == http.StatusConflict {
		return false, nil
	}
	l.token = got.Token
	return err == nil, err
}

func (l *semaOverHTTP) Release(ctx context.Context, name string) error {
	if l.token == "" {
		return nil
	}
	err := l.post(ctx, "/v1/release", map[string]string{"name": name, "token": l.token}, nil)
	l.token = ""
	return err
}

// etcdTxnOverHTTP is an [etcdTxn] that uses etcd's JSON gateway. The gateway expects bytes in base64,
// which is how encoding/json writes them.
type etcdTxnOverHTTP struct {
	unsupportedLocker
	*httpConn
	lease int64
	owner string
}

func (r *etcdRunning) newTxnOverHTTP(ctx context.Context, c *httpConn, worker int) (load.Locker, error) {
	lease, err := r.admin.Grant(ctx, int64(lockTTL.Seconds()))
	if err != nil {
		return nil, err
	}
	return &etcdTxnOverHTTP{httpConn: c, lease: int64(lease.ID), owner: fmt.Sprintf("worker-%d", worker)}, nil
}

func (l *etcdTxnOverHTTP) TryAcquire(ctx context.Context, name string) (bool, error) {
	type object = map[string]any
	var got struct{ Succeeded bool }
	err := l.post(ctx, "/v3/kv/txn", object{
		"compare": []object{{"key": []byte(name), "target": "CREATE", "result": "EQUAL", "create_revision": 0}},
		"success": []object{{"request_put": object{"key": []byte(name), "value": []byte(l.owner), "lease": l.lease}}},
	}, &got)
	return got.Succeeded, err
}

func (l *etcdTxnOverHTTP) Release(ctx context.Context, name string) error {
	return l.post(ctx, "/v3/kv/deleterange", map[string][]byte{"key": []byte(name)}, nil)
}

// etcdLockOverHTTP uses etcd's lock service, which runs its Mutex on the server. The service has no
// non-blocking acquire.
type etcdLockOverHTTP struct {
	unsupportedLocker
	*httpConn
	lease int64
	key   []byte // of the last grant
}

func (r *etcdRunning) newLockOverHTTP(ctx context.Context, c *httpConn, _ int) (load.Locker, error) {
	lease, err := r.admin.Grant(ctx, int64(lockTTL.Seconds())) // one per worker: users of the same lease do not exclude each other
	if err != nil {
		return nil, err
	}
	return &etcdLockOverHTTP{httpConn: c, lease: int64(lease.ID)}, nil
}

func (l *etcdLockOverHTTP) TryAcquire(ctx context.Context, name string) (bool, error) {
	err := l.Lock(ctx, name)
	return err == nil, err
}

func (l *etcdLockOverHTTP) Lock(ctx context.Context, name string) error {
	var got struct{ Key []byte }
	err := l.post(ctx, "/v3/lock/lock", map[string]any{"name": []byte(name), "lease": l.lease}, &got)
	l.key = got.Key
	return err
}

func (l *etcdLockOverHTTP) Release(ctx context.Context, _ string) error {
	if l.key == nil {
		return nil
	}
	err := l.post(ctx, "/v3/lock/unlock", map[string][]byte{"key": l.key}, nil)
	l.key = nil
	return err
}
