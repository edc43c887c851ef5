//go:build unix

package peer

import (
	"context"
	"crypto/tls"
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
	"github.com/semanode/sema/internal/lib/network/loopback"
	"github.com/semanode/sema/internal/testkit/load"
)

// redisPeer is one Redis server that syncs every write.
type redisPeer struct{ path string }

func (*redisPeer) Name() string { return "redis" }

func (*redisPeer) Columns(c workload.Case) []string { return columns(new(redisRunning).Variants(c)) }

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
	return About{Name: "Redis", Version: text,
		Settings: "one process, no replica; appendonly yes, appendfsync always, no snapshots; otherwise default"}, nil
}

func (p *redisPeer) Start(ctx context.Context, dir string, opts Options) (Running, error) {
	addr := loopback.FreeAddr()
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	listen := []string{"--port", port}
	var certs certificates
	if opts.TLS {
		if certs, err = newCertificates(dir); err != nil {
			return nil, err
		}
		listen = []string{"--port", "0", "--tls-port", port, "--tls-cert-file", certs.cert, "--tls-key-file", certs.key,
			"--tls-ca-cert-file", certs.ca}
	}
	server, err := proc.Start(proc.Spec{
		Path: p.path, Dir: dir, Ready: "Ready to accept connections",
		Args: append(listen, "--bind", host, "--dir", dir, "--appendonly", "yes", "--appendfsync", "always", "--save", ""),
	})
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	if err := server.WaitReady(ctx); err != nil {
		return nil, errors.Join(err, server.Kill())
	}
	return &redisRunning{server: server, addr: addr, tls: certs.client}, nil
}

type redisRunning struct {
	server *proc.Process
	addr   string
	tls    *tls.Config // nil without Options.TLS
}

func (r *redisRunning) Stop() error { return r.server.Stop(syscall.SIGTERM, stopTimeout) }

func (r *redisRunning) Pids(context.Context) ([]int, error) { return []int{r.server.Pid()}, nil }

// Variants implements [Running]. A shared client pipelines the workers' commands, and cannot block.
func (r *redisRunning) Variants(c workload.Case) []Variant {
	const column = "Redis"
	plain := func(l redisTry) load.Locker { return &l }
	waits := c.Mode != load.Cycle && c.Mode != load.Poll
	switch {
	case c.Clients.OverHTTP(), c.Accounts() > 0, c.Clients == workload.Shared && waits:
		return nil
	case c.Clients.External():
		return []Variant{{Column: column, Target: func(context.Context) (Target, error) { return Target{"redis", []string{r.addr}}, nil }}}
	case c.Clients == workload.Redsync:
		return []Variant{{Column: column, Open: func(ctx context.Context, workers int) (*Access, error) {
			return openRedsync(ctx, r.addr, workers, r.server.Err)
		}}}
	case c.Clients == workload.Shared:
		return []Variant{{Column: column + ", pipelined", Open: r.pipelined(plain)}}
	case c.Mode == workload.Permits, c.Mode == workload.Readers:
		return r.sharedVariants(c.Mode)
	case c.Mode == load.Handoff:
		return []Variant{
			{Column: column, Note: "polling every 1 ms", Open: r.pooled(redisPolls(time.Millisecond))},
			{Column: column, Note: "polling every 10 ms", Open: r.pooled(redisPolls(10 * time.Millisecond))},
			{Column: column, Note: "woken by BLPOP", Open: r.pooled(func(l redisTry) load.Locker { return &redisWoken{redisTry: l} })},
		}
	}
	return []Variant{{Column: column, Open: r.pooled(plain)}}
}

// redisLockerFunc returns a Locker that is based on a redisTry.
type redisLockerFunc func(redisTry) load.Locker

// pooled gives every worker a connection.
func (r *redisRunning) pooled(locker redisLockerFunc) func(context.Context, int) (*Access, error) {
	return func(ctx context.Context, workers int) (*Access, error) {
		return r.open(ctx, workers+1, func(c *redis.Client) (redis.Cmdable, error) { return c, fillPool(ctx, c, workers) }, locker)
	}
}

// fillPool opens n connections and returns them to the pool of c.
func fillPool(ctx context.Context, c *redis.Client, n int) error {
	conns := make([]*redis.Conn, n)
	errs := []error{concurrently(ctx, n, func(ctx context.Context, i int) error {
		conns[i] = c.Conn()
		return conns[i].Ping(ctx).Err()
	})}
	for _, conn := range conns {
		errs = append(errs, conn.Close())
	}
	return errors.Join(errs...)
}

// pipelined shares a few connections among all workers and batches their pending commands, using the
// default settings of the client's autopipelining.
func (r *redisRunning) pipelined(locker redisLockerFunc) func(context.Context, int) (*Access, error) {
	return func(ctx context.Context, _ int) (*Access, error) {
		return r.open(ctx, 16, func(c *redis.Client) (redis.Cmdable, error) { return c.AutoPipeline() }, locker)
	}
}

func (r *redisRunning) client(pool int) *redis.Client { return newRedisClient(r.addr, r.tls, pool) }

func newRedisClient(addr string, tlsConfig *tls.Config, pool int) *redis.Client {
	return redis.NewClient(&redis.Options{
		Addr: addr, TLSConfig: tlsConfig, PoolSize: pool, ContextTimeoutEnabled: true,
		MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled}, // the server does not support them
	})
}

func (r *redisRunning) open(ctx context.Context, pool int, commands func(*redis.Client) (redis.Cmdable, error),
	locker redisLockerFunc) (*Access, error) {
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
