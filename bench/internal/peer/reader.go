//go:build unix

package peer

import (
	"context"
	"errors"
	"fmt"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
)

// Reader is a client of one node that makes linearizable reads. It is safe for concurrent use.
type Reader interface {
	// Get reports whether a lock is held.
	Get(ctx context.Context, name string) (held bool, _ error)
	// List reads up to [sema.MaxPageSize] locks with a prefix in one request, and returns their number.
	List(ctx context.Context, prefix string) (int, error)
	// Watch calls ready once the watch is established, and then acquired for each lock with the prefix that becomes
	// held. It returns when ctx ends or the watch is interrupted, always with an error.
	Watch(ctx context.Context, prefix string, ready func(), acquired func(name string)) error
	Close() error
}

type semaReads struct{ *client.Client }

func (r *semaRunning) Reader(node int) (Reader, error) {
	c, err := client.New(client.Config{Endpoints: []string{r.endpoints[node]}, TLS: r.tls})
	return semaReads{c}, err
}

func (r semaReads) Get(ctx context.Context, name string) (bool, error) {
	info, err := r.Client.Get(ctx, name)
	return info.Token != 0, err
}

func (r semaReads) List(ctx context.Context, prefix string) (int, error) {
	page, err := r.Client.List(ctx, sema.ListRequest{Prefix: prefix, Limit: sema.MaxPageSize})
	return len(page.Infos), err
}

func (r semaReads) Watch(ctx context.Context, prefix string, ready func(), acquired func(string)) error {
	for change, err := range r.Client.Watch(ctx, prefix) {
		if err != nil {
			return err
		}
		if change.Restart {
			break
		}
		if change.Synced {
			ready()
		}
		for _, s := range change.Semaphores {
			if !s.Free() {
				acquired(s.Name)
			}
		}
	}
	return errWatchInterrupted
}

var errWatchInterrupted = errors.New("the watch was interrupted")

type etcdReads struct{ *clientv3.Client }

func (r *etcdRunning) Reader(node int) (Reader, error) {
	c, err := r.client(r.endpoints[node])
	return etcdReads{c}, err
}

func (r etcdReads) Get(ctx context.Context, name string) (bool, error) {
	resp, err := r.Client.Get(ctx, name)
	if err != nil {
		return false, err
	}
	return len(resp.Kvs) > 0, nil
}

func (r etcdReads) List(ctx context.Context, prefix string) (int, error) {
	resp, err := r.Client.Get(ctx, prefix, clientv3.WithPrefix(), clientv3.WithLimit(sema.MaxPageSize))
	if err != nil {
		return 0, err
	}
	return len(resp.Kvs), nil
}

func (r etcdReads) Watch(ctx context.Context, prefix string, ready func(), acquired func(string)) error {
	for resp := range r.Client.Watch(ctx, prefix, clientv3.WithPrefix(), clientv3.WithCreatedNotify()) {
		if err := resp.Err(); err != nil {
			return fmt.Errorf("%w: %w", errWatchInterrupted, err)
		}
		if resp.Created {
			ready()
		}
		for _, event := range resp.Events {
			if event.IsCreate() {
				acquired(string(event.Kv.Key))
			}
		}
	}
	return errWatchInterrupted
}
