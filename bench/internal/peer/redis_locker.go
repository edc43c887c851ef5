//go:build unix

package peer

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/semanode/sema/internal/testkit/load"
)

// redisScripts are the hashes of the scripts that the server has loaded.
type redisScripts struct {
	release string // deletes a key if it has the given value
	wake    string // like release, but also pushes an item to a list to wake one waiter
}

func loadScripts(ctx context.Context, c *redis.Client) (s redisScripts, err error) {
	const release = `if redis.call("get", KEYS[1]) == ARGV[1] then return redis.call("del", KEYS[1]) end return 0`
	const wake = `if redis.call("get", KEYS[1]) ~= ARGV[1] then return 0 end
redis.call("del", KEYS[1], KEYS[2])
redis.call("lpush", KEYS[2], 1)
redis.call("pexpire", KEYS[2], 60000)
return 1`
	if s.release, err = c.ScriptLoad(ctx, release).Result(); err == nil {
		s.wake, err = c.ScriptLoad(ctx, wake).Result()
	}
	if err != nil {
		return s, fmt.Errorf("load scripts: %w", err)
	}
	return s, nil
}

// redisTry acquires with SET NX PX, and releases with a script that deletes only its own key.
type redisTry struct {
	unsupportedLocker
	cmds    redis.Cmdable
	scripts redisScripts
	owner   string
}

func (l *redisTry) TryAcquire(ctx context.Context, name string) (bool, error) {
	err := l.cmds.SetArgs(ctx, name, l.owner, redis.SetArgs{Mode: "NX", TTL: lockTTL}).Err()
	if errors.Is(err, redis.Nil) {
		return false, nil
	}
	return err == nil, err
}

func (l *redisTry) Release(ctx context.Context, name string) error {
	return l.cmds.EvalSha(ctx, l.scripts.release, []string{name}, l.owner).Err()
}

// redisPolling waits by retrying. The pause between two tries varies at random, so that workers do
// not all try at the same time.
type redisPolling struct {
	redisTry
	every time.Duration
}

func redisPolls(every time.Duration) redisLockerFunc {
	return func(l redisTry) load.Locker { return &redisPolling{l, every} }
}

func (l *redisPolling) Lock(ctx context.Context, name string) error {
	for {
		if ok, err := l.TryAcquire(ctx, name); ok || err != nil {
			return err
		}
		if err := pause(ctx, l.every/2+rand.N(l.every)); err != nil {
			return err
		}
	}
}

// redisWoken blocks until a release pushes an item to a list, and then retries. The retry fails if
// another worker was faster.
type redisWoken struct{ redisTry }

func (l *redisWoken) Lock(ctx context.Context, name string) error {
	for {
		if ok, err := l.TryAcquire(ctx, name); ok || err != nil {
			return err
		}
		err := l.cmds.BLPop(ctx, time.Second, wakeList(name)).Err()
		if err != nil && !errors.Is(err, redis.Nil) { // redis.Nil means that BLPOP timed out
			return err
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
	}
}

func (l *redisWoken) Release(ctx context.Context, name string) error {
	return l.cmds.EvalSha(ctx, l.scripts.wake, []string{name, wakeList(name)}, l.owner).Err()
}

func wakeList(name string) string { return name + "/wake" }
