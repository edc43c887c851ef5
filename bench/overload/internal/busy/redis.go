//go:build linux

package busy

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"
)

// redisLocker uses redsync on a go-redis client with the default timeouts and retries.
type redisLocker struct {
	*redis.Client
	locks *redsync.Redsync
	name  string
	// value stays the same until an acquire succeeds. redsync releases after each failed try, and can then
	// remove a lock whose reply was lost.
	value string
	mutex *redsync.Mutex
	token string // set by hold
}

func newRedisLocker(addr, name string) *redisLocker {
	c := redis.NewClient(&redis.Options{Addr: addr,
		PoolSize:                 1,                                                                  // otherwise each try that times out while connecting opens another connection
		MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled}}) // the gateway does not support them
	return &redisLocker{Client: c, locks: redsync.New(goredis.NewPool(c)), name: name}
}

func (l *redisLocker) acquire(ctx context.Context) (time.Time, error) {
	return time.Time{}, l.acquireFor(ctx, cycleTTL)
}

func (l *redisLocker) acquireFor(ctx context.Context, ttl time.Duration) error {
	if l.value == "" {
		l.value = rand.Text()
	}
	l.mutex = l.locks.NewMutex(l.name, redsync.WithExpiry(ttl), redsync.WithTimeoutFactor(float64(tryTimeout)/float64(ttl)),
		redsync.WithGenValueFunc(func() (string, error) { return l.value, nil }))
	if err := l.mutex.TryLockContext(ctx); err != nil {
		return err
	}
	l.value = ""
	return nil
}

// ownership converts the result of an unlock or an extension.
func ownership(ok bool, err error) error {
	_, taken := errors.AsType[*redsync.ErrTaken](err)
	if !ok && (err == nil || taken || errors.Is(err, redsync.ErrLockAlreadyExpired)) {
		return errNotHeld
	}
	return err
}

func (l *redisLocker) release(ctx context.Context) error {
	return ownership(l.mutex.UnlockContext(ctx))
}

func (l *redisLocker) hold(ctx context.Context, ttl time.Duration) (context.Context, error) {
	sent := time.Now()
	if err := l.acquireFor(ctx, ttl); err != nil {
		return nil, err
	}
	if err := retry(ctx, func() (err error) { l.token, err = l.currentToken(ctx); return err }); err != nil {
		return nil, err
	}
	return keepRenewing(ctx, sent, ttl, func(ctx context.Context) error { return ownership(l.mutex.ExtendContext(ctx)) }), nil
}

func (l *redisLocker) currentToken(ctx context.Context) (string, error) {
	token, err := l.Do(ctx, "SEMA.TOKEN", l.name, l.mutex.Value()).Result()
	return fmt.Sprint(token), err
}

func (l *redisLocker) stillHeld(ctx context.Context) (bool, error) {
	token, err := l.currentToken(ctx)
	if errors.Is(err, redis.Nil) {
		return false, nil
	}
	return token == l.token, err
}
