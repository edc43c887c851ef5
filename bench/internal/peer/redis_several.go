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
	"github.com/semanode/sema/internal/load"
)

// Semaphores with several permits and read-write locks work as those of Redisson 3, the usual library
// for that: see RedissonPermitExpirableSemaphore, RedissonReadLock and RedissonWriteLock in
// https://github.com/redisson/redisson. The scripts do the same with fewer commands. They leave out
// that a lock may be taken twice, and that of several readers each has a timeout of its own.

// redisKind is a way to hold beside others, as two scripts. take has the arguments owner, now and
// deadline in ms, and returns 1 if it was granted. free has the owner and the channel on which it
// says how many waiters may try again.
type redisKind struct{ take, free string }

// permits are a counter of free permits, and a sorted set of those that are taken, by deadline.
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

// several returns the ways to run a workload in which several hold.
func (r *redisRunning) several(w load.Mode) []Way {
	const column = "Redis, Redisson-style"
	open := func(every time.Duration) func(context.Context, int) (*Access, error) {
		return func(_ context.Context, workers int) (*Access, error) {
			c := r.client(workers + 1)
			news := &redisNews{client: c, again: make(chan struct{}, workers)}
			return &Access{
				Dial: func(worker int) (load.Locker, error) {
					kind := kindOf(w, worker)
					return &redisBeside{client: c, take: redis.NewScript(kind.take), free: redis.NewScript(kind.free),
						owner: fmt.Sprintf("worker-%d", worker), news: news, every: every}, nil
				},
				Close: func() error {
					news.close()
					return c.Close()
				},
			}, nil
		}
	}
	return []Way{
		{column, "woken by a message", open(0)},
		{column, "polling every 1 ms", open(time.Millisecond)},
		{column, "polling every 10 ms", open(10 * time.Millisecond)},
	}
}

// redisBeside holds beside others.
type redisBeside struct {
	bare
	client     *redis.Client
	take, free *redis.Script
	owner      string
	news       *redisNews
	every      time.Duration // pause between two tries; 0: until there are news
}

func (l *redisBeside) TryAcquire(ctx context.Context, name string) (bool, error) {
	now := time.Now()
	taken, err := l.take.Run(ctx, l.client, []string{name}, l.owner, now.UnixMilli(), now.Add(holdFor).UnixMilli()).Int()
	return taken == 1, err
}

func (l *redisBeside) Release(ctx context.Context, name string) error {
	return l.free.Run(ctx, l.client, []string{name}, l.owner, newsOf(name)).Err()
}

func (l *redisBeside) Lock(ctx context.Context, name string) error {
	wait := func() error { return pause(ctx, l.every/2+rand.N(l.every)) }
	if l.every == 0 {
		if err := l.news.subscribe(ctx, name); err != nil {
			return err
		}
		wait = func() error { return l.news.await(ctx) }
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

func newsOf(name string) string { return name + "/news" }

// redisNews are the messages about one name. All waiters of a client share a subscription.
type redisNews struct {
	client *redis.Client
	again  chan struct{} // one for each waiter that may try again

	mu     sync.Mutex
	sub    *redis.PubSub
	closed chan struct{}
}

func (n *redisNews) subscribe(ctx context.Context, name string) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.sub != nil {
		return nil
	}
	sub := n.client.Subscribe(ctx, newsOf(name))
	if _, err := sub.Receive(ctx); err != nil { // the confirmation
		_ = sub.Close()
		return fmt.Errorf("subscribe: %w", err)
	}
	n.sub, n.closed = sub, make(chan struct{})
	go n.listen(sub.Channel(redis.WithChannelSize(10_000)))
	return nil
}

// listen ends with the subscription.
func (n *redisNews) listen(messages <-chan *redis.Message) {
	defer close(n.closed)
	for m := range messages {
		waiters, _ := strconv.Atoi(m.Payload)
		for range min(waiters, cap(n.again)) {
			select {
			case n.again <- struct{}{}:
			default: // all may try already
			}
		}
	}
}

// await waits until this waiter may try again. A message that was lost delays it by a second.
func (n *redisNews) await(ctx context.Context) error {
	late := time.NewTimer(time.Second)
	defer late.Stop()
	select {
	case <-n.again:
	case <-late.C:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	return nil
}

func (n *redisNews) close() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.sub != nil {
		_ = n.sub.Close()
		<-n.closed
	}
}
