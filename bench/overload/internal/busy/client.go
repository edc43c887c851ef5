//go:build linux

// Package busy generates the load of the overload benchmark. [Load] runs busy clients, which acquire and release locks
// in a closed loop, and [Holders] runs clients that keep one lock each. Both use child processes.
//
// Unlike those of package peer, these clients connect while the cluster is under load, and they continue after
// errors.
package busy

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/semanode/sema/bench/internal/peer"
)

// The protocols that clients can use.
const (
	GRPC    = "grpc"    // Sema's Go client
	HTTP    = "http"    // Sema's HTTP API
	Gateway = "gateway" // redsync through Sema's Redis gateway
	Etcd    = "etcd"    // etcd's Go client
)

// Target is the system that clients connect to.
type Target struct {
	Protocol  string
	Endpoints []string
	TLS       *peer.TLSFiles // nil without TLS; not supported for the gateway

	tlsConfig *tls.Config // loaded from TLS by a child process, and shared by its clients
}

// cycleTTL is the TTL of the locks of busy clients. It is Sema's default.
const cycleTTL = 30 * time.Second

// tryTimeout limits each HTTP request and each acquire of redsync. The default of redsync, 5% of the TTL, can pass while
// a request still waits for the CPU in its own load process.
const tryTimeout = 10 * time.Second

var (
	errHeld    = errors.New("the lock is already held")
	errNotHeld = errors.New("the lock is no longer held")
)

// locker is a client that has its own connection and uses one lock name. It is used either for cycles or for one
// successful call of hold.
type locker interface {
	// acquire tries to acquire the lock. After an error, the next call continues the same acquire. created is the
	// time at which the leader granted the lock, or zero if it is unknown.
	acquire(ctx context.Context) (created time.Time, err error)
	// release releases the lock. It may return errNotHeld if the lock is gone.
	release(ctx context.Context) error
	// hold acquires the lock and renews it until ctx ends. The returned context ends when the client
	// considers the lock lost.
	hold(ctx context.Context, ttl time.Duration) (context.Context, error)
	// stillHeld reports whether the cluster still has the grant that hold obtained.
	stillHeld(ctx context.Context) (bool, error)
	Close() error
}

// newLocker returns client number id, without waiting for a connection. Successive clients start at successive
// endpoints.
func newLocker(target Target, id int, name string) (locker, error) {
	first := id % len(target.Endpoints)
	endpoints := slices.Concat(target.Endpoints[first:], target.Endpoints[:first])
	switch target.Protocol {
	case GRPC:
		return newGRPCLocker(endpoints, target.tlsConfig, name)
	case HTTP:
		return newHTTPLocker(endpoints, target.tlsConfig, name), nil
	case Gateway:
		return newRedisLocker(endpoints[0], name), nil
	case Etcd:
		return newEtcdLocker(endpoints, target.tlsConfig, name)
	}
	return nil, fmt.Errorf("unknown protocol %q", target.Protocol)
}

// backOff waits after the given number of consecutive failures, of which err is the last. The delay is random, up
// to a limit that doubles from 0.1 s to 1.6 s, and is added to any Retry-After of the server.
func backOff(ctx context.Context, failures int, err error) error {
	delay := rand.N(100 * time.Millisecond << min(failures-1, 4))
	if rejected, ok := errors.AsType[*statusError](err); ok {
		delay += rejected.retryAfter
	}
	return Sleep(ctx, delay)
}

// retry calls try until it succeeds or ctx ends.
func retry(ctx context.Context, try func() error) error {
	for failures := 1; ; failures++ {
		err := try()
		if err == nil || backOff(ctx, failures, err) != nil {
			return err
		}
	}
}

// Sleep waits for d or until ctx ends.
func Sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return ctx.Err()
	case <-ctx.Done():
		return ctx.Err()
	}
}

// keepRenewing calls renew every third of the TTL, for a lock whose acquire was first sent at the given time. The
// returned context ends when renew returns errNotHeld, or when the deadline that docs/clients/http.md describes passes.
func keepRenewing(ctx context.Context, sent time.Time, ttl time.Duration, renew func(context.Context) error) context.Context {
	ctx, lose := context.WithCancelCause(ctx)
	valid := ttl - ttl/100 - 10*time.Millisecond
	expiry := time.AfterFunc(time.Until(sent.Add(valid)), func() { lose(errors.New("no renewal succeeded within the TTL")) })
	go func() {
		defer expiry.Stop()
		for Sleep(ctx, time.Until(sent.Add(ttl/3))) == nil {
			err := retry(ctx, func() error {
				sent = time.Now()
				tryCtx, cancel := context.WithTimeout(ctx, ttl/3) // leaves time for another try
				defer cancel()
				err := renew(tryCtx)
				if errors.Is(err, errNotHeld) {
					lose(err)
				}
				return err
			})
			if err == nil {
				expiry.Reset(time.Until(sent.Add(valid)))
			}
		}
	}()
	return ctx
}
