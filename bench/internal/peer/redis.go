//go:build unix

package peer

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os/exec"
	"regexp"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"

	"github.com/semanode/sema/bench/internal/proc"
	"github.com/semanode/sema/bench/internal/workload"
	"github.com/semanode/sema/internal/load"
	"github.com/semanode/sema/internal/loopback"
)

// redisPeer is one Redis server that syncs every write.
type redisPeer struct{ path string }

func (*redisPeer) Name() string { return "redis" }

func (p *redisPeer) Find(ctx context.Context) (About, error) {
	path, err := exec.LookPath("redis-server")
	if err != nil {
		return About{}, fmt.Errorf("redis-server: %w (Debian: apt-get install redis-server)", ErrAbsent)
	}
	text, err := proc.Run(ctx, proc.Spec{Path: path, Args: []string{"--version"}})
	if err != nil {
		return About{}, err
	}
	p.path = path
	if match := regexp.MustCompile(`v=(\S+)`).FindStringSubmatch(text); match != nil {
		text = match[1]
	}
	return About{Name: "Redis", Version: text, Settings: "one process, no replica; appendonly yes, appendfsync always, no snapshots; otherwise default"}, nil
}

func (p *redisPeer) Start(ctx context.Context, dir string) (Running, error) {
	addr := loopback.FreeAddr()
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	server, err := proc.Start(proc.Spec{
		Path: p.path, Dir: dir, Ready: "Ready to accept connections",
		Args: []string{"--bind", host, "--port", port, "--dir", dir, "--appendonly", "yes", "--appendfsync", "always", "--save", ""},
	})
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, startWithin)
	defer cancel()
	if err := server.WaitReady(ctx); err != nil {
		return nil, errors.Join(err, server.Kill())
	}
	return &redisRunning{server: server, addr: addr}, nil
}

// redisRunning is a running server.
type redisRunning struct {
	server *proc.Process
	addr   string
}

func (r *redisRunning) Stop() error { return r.server.Stop(syscall.SIGTERM, stopWithin) }

// Ways implements [Running].
func (r *redisRunning) Ways(mode load.Mode) []Way {
	const column = "Redis"
	switch mode {
	case workload.Permits, workload.Readers:
		return r.several(mode)
	case workload.HTTP:
		return nil
	case load.Handoff:
		return []Way{
			{column, "polling every 1 ms", r.pooled(redisPolls(time.Millisecond))},
			{column, "polling every 10 ms", r.pooled(redisPolls(10 * time.Millisecond))},
			{column, "woken by BLPOP", r.pooled(func(l redisTry) load.Locker { return &redisWoken{redisTry: l} })},
		}
	}
	plain := func(l redisTry) load.Locker { return &l }
	return []Way{
		{column, "connection per worker", r.pooled(plain)},
		{column + ", pipelined", "automatic pipelining", r.pipelined(plain)},
	}
}

// redisLockerFunc makes a Locker that is based on a redisTry.
type redisLockerFunc func(redisTry) load.Locker

// pooled gives every worker a connection.
func (r *redisRunning) pooled(locker redisLockerFunc) func(context.Context, int) (*Access, error) {
	return func(ctx context.Context, workers int) (*Access, error) {
		return r.open(ctx, workers+1, func(c *redis.Client) (redis.Cmdable, error) { return c, nil }, locker)
	}
}

// pipelined shares few connections among all workers, and sends their waiting commands together, as
// the client's autopipelining does by default.
func (r *redisRunning) pipelined(locker redisLockerFunc) func(context.Context, int) (*Access, error) {
	return func(ctx context.Context, _ int) (*Access, error) {
		return r.open(ctx, 16, func(c *redis.Client) (redis.Cmdable, error) { return c.AutoPipeline() }, locker)
	}
}

func (r *redisRunning) client(pool int) *redis.Client {
	return redis.NewClient(&redis.Options{
		Addr: r.addr, PoolSize: pool, ContextTimeoutEnabled: true,
		MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled}, // the server does not support them
	})
}

func (r *redisRunning) open(ctx context.Context, pool int, commands func(*redis.Client) (redis.Cmdable, error), locker redisLockerFunc) (*Access, error) {
	c := r.client(pool)
	cmds, err := commands(c)
	var scripts redisScripts
	if err == nil {
		scripts, err = loadScripts(ctx, c)
	}
	if err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return &Access{
		Dial: func(worker int) (load.Locker, error) {
			return locker(redisTry{cmds: cmds, scripts: scripts, owner: fmt.Sprintf("worker-%d", worker)}), nil
		},
		Close: func() error { return errors.Join(r.server.Err(), c.Close()) },
	}, nil
}
