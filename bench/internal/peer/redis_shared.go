//go:build unix

package peer

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/semanode/sema/bench/internal/workload"
	"github.com/semanode/sema/internal/testkit/load"
)

// The counting semaphore and the read-write lock follow Redisson 3, the usual library for them: see
// RedissonPermitExpirableSemaphore, RedissonReadLock and RedissonWriteLock in
// https://github.com/redisson/redisson. The scripts here do the same with fewer commands. They omit
// reentrancy and a separate TTL for each reader.

// redisKind is a kind of shared lock, implemented by two scripts. The arguments of take are the owner,
// the current time and the expiry time in ms, and it returns 1 if the lock was granted. The arguments
// of free are the owner and a channel, on which it publishes how many waiters may retry.
type redisKind struct{ take, free string }

// permits keeps a counter of free permits, and a set of the taken ones sorted by expiry time.
var permits = redisKind{
	take: fmt.Sprintf(`local taken = KEYS[1] .. "/taken"
local free = tonumber(redis.call("get", KEYS[1]) or %d)
local over = redis.call("zrangebyscore", taken, 0, ARGV[2], "limit", 0, 1)
if #over > 0 then
	redis.call("zrem", taken, over[1])
	free = free + 1
end
if free < 1 then return 0 end
redis.call("set", KEYS[1], free - 1)
redis.call("zadd", taken, ARGV[3], ARGV[1])
return 1`, workload.AtATime),
	free: `if redis.call("zrem", KEYS[1] .. "/taken", ARGV[1]) == 0 then return 0 end
redis.call("publish", ARGV[2], redis.call("incr", KEYS[1]))
return 1`,
}

// readLock and writeLock share a hash with the mode and all owners.
var readLock = redisKind{
	take: `if redis.call("hget", KEYS[1], "mode") == "write" then return 0 end
redis.call("hset", KEYS[1], "mode", "read", ARGV[1], 1)
redis.call("pexpireat", KEYS[1], ARGV[3])
return 1`,
	free: `if redis.call("hdel", KEYS[1], ARGV[1]) == 0 then return 0 end
if redis.call("hlen", KEYS[1]) == 1 then
	redis.call("del", KEYS[1])
	redis.call("publish", ARGV[2], 1)
end
return 1`,
}

var writeLock = redisKind{
	take: `if redis.call("exists", KEYS[1]) == 1 then return 0 end
redis.call("hset", KEYS[1], "mode", "write", ARGV[1], 1)
redis.call("pexpireat", KEYS[1], ARGV[3])
return 1`,
	free: `if redis.call("hexists", KEYS[1], ARGV[1]) == 0 then return 0 end
redis.call("del", KEYS[1])
redis.call("publish", ARGV[2], 1000)
return 1`,
}

func kindOf(w load.Mode, worker int) redisKind {
	switch {
	case w == workload.Permits:
		return permits
	case worker == workload.Writer:
		return writeLock
	}
	return readLock
}

// sharedVariants returns the variants for a workload with concurrent holders.
func (r *redisRunning) sharedVariants(w load.Mode) []Variant {
	const column = "Redis, Redisson-style"
	open := func(every time.Duration) func(context.Context, int) (*Access, error) {
		return func(_ context.Context, workers int) (*Access, error) {
			c := r.client(workers + 1)
			wakeups := &redisWakeups{client: c, retries: make(chan struct{}, workers)}
			return &Access{
				Dial: func(worker int) (load.Locker, error) {
					kind := kindOf(w, worker)
					return &redisShared{client: c, take: redis.NewScript(kind.take), free: redis.NewScript(kind.free),
						owner: fmt.Sprintf("worker-%d", worker), wakeups: wakeups, every: every}, nil
				},
				Close: func() error {
					wakeups.close()
					return c.Close()
				},
			}, nil
		}
	}
	return []Variant{
		{Column: column, Note: "woken by a message", Open: open(0)},
		{Column: column, Note: "polling every 1 ms", Open: open(time.Millisecond)},
		{Column: column, Note: "polling every 10 ms", Open: open(10 * time.Millisecond)},
	}
}

// redisShared is a Locker for a redisKind.
type redisShared struct {
	unsupportedLocker
	client     *redis.Client
	take, free *redis.Script
	owner      string
	wakeups    *redisWakeups
	every      time.Duration // pause between two tries; 0 waits for a wakeup instead
}

func (l *redisShared) TryAcquire(ctx context.Context, name string) (bool, error) {
	now := time.Now()
	taken, err := l.take.Run(ctx, l.client, []string{name}, l.owner, now.UnixMilli(), now.Add(lockTTL).UnixMilli()).Int()
	return taken == 1, err
}

func (l *redisShared) Release(ctx context.Context, name string) error {
	return l.free.Run(ctx, l.client, []string{name}, l.owner, wakeupChannel(name)).Err()
}

func (l *redisShared) Lock(ctx context.Context, name string) error {
	wait := func() error { return pause(ctx, l.every/2+rand.N(l.every)) }
	if l.every == 0 {
		if err := l.wakeups.subscribe(ctx, name); err != nil {
			return err
		}
		wait = func() error { return l.wakeups.await(ctx) }
	}
	for {
		if ok, err := l.TryAcquire(ctx, name); ok || err != nil {
			return err
		}
		if err := wait(); err != nil {
			return err
		}
	}
}

func wakeupChannel(name string) string { return name + "/news" }

// redisWakeups receives the messages that releases of one lock publish. All waiters of a client share
// one subscription.
type redisWakeups struct {
	client  *redis.Client
	retries chan struct{} // one element for each waiter that may retry

	mu     sync.Mutex
	sub    *redis.PubSub
	closed chan struct{}
}

func (n *redisWakeups) subscribe(ctx context.Context, name string) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.sub != nil {
		return nil
	}
	sub := n.client.Subscribe(ctx, wakeupChannel(name))
	if _, err := sub.Receive(ctx); err != nil { // the confirmation
		_ = sub.Close()
		return fmt.Errorf("subscribe: %w", err)
	}
	n.sub = sub
	n.closed = make(chan struct{})
	go n.listen(sub.Channel(redis.WithChannelSize(10_000)))
	return nil
}

// listen turns messages into wakeups until the subscription is closed.
func (n *redisWakeups) listen(messages <-chan *redis.Message) {
	defer close(n.closed)
	for m := range messages {
		waiters, _ := strconv.Atoi(m.Payload)
		for range min(waiters, cap(n.retries)) {
			select {
			case n.retries <- struct{}{}:
			default: // all waiters already have a wakeup
			}
		}
	}
}

// await blocks until this waiter may retry. A lost message delays it by one second.
func (n *redisWakeups) await(ctx context.Context) error {
	timeout := time.NewTimer(time.Second)
	defer timeout.Stop()
	select {
	case <-n.retries:
	case <-timeout.C:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	return nil
}

func (n *redisWakeups) close() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.sub != nil {
		_ = n.sub.Close()
		<-n.closed
	}
}
