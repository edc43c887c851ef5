package rediscmd

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/cmd/semanode/internal/version"
	"github.com/semanode/sema/internal/redis"
)

const (
	// drainTimeout is how long a stopping gateway waits for the commands in progress.
	drainTimeout = 5 * time.Second
	// readyTimeout is how long a readiness check waits for the cluster.
	readyTimeout = 2 * time.Second
)

// Config configures a [Gateway]. The exported fields are required.
type Config struct {
	Address Address
	Client  *client.Client // not closed by the Gateway
	Logger  hclog.Logger

	socketMode socketMode
	tls        *tls.Config
	server     redis.Config
}

// Gateway is a server with its listener.
type Gateway struct {
	server  *redis.Server
	addr    net.Addr
	log     hclog.Logger
	failed  chan error
	serving sync.WaitGroup
}

// Open starts a gateway. It does not wait for the cluster. On error, nothing is left running.
func Open(ctx context.Context, cfg Config) (*Gateway, error) {
	cfg.server.Backend = cfg.Client.Backend()
	cfg.server.Version = version.Current().Version
	cfg.server.Logger = slog.New(logHandler{cfg.Logger})
	server, err := redis.Open(cfg.server)
	if err != nil {
		return nil, err
	}
	lis, err := cfg.Address.listen(ctx, cmp.Or(cfg.socketMode, ownerOnly))
	if err != nil {
		return nil, errors.Join(fmt.Errorf("gateway address: %w", err), server.Close())
	}
	if cfg.tls != nil {
		lis = tls.NewListener(lis, cfg.tls)
	}
	g := &Gateway{server: server, addr: lis.Addr(), log: cfg.Logger, failed: make(chan error, 1)}
	g.serving.Go(func() {
		if err := server.Serve(lis); err != nil {
			g.failed <- fmt.Errorf("serving the gateway on %s: %w", g.Addr(), err)
		}
	})
	g.log.Info("serving Redis lock libraries", "addr", g.Addr(), "tls", cfg.tls != nil, "password", cfg.server.Password != "")
	return g, nil
}

// Addr returns the address that the gateway listens on, as HOST:PORT or unix:PATH.
func (g *Gateway) Addr() string {
	if g.addr.Network() == "unix" {
		return unixPrefix + g.addr.String()
	}
	return g.addr.String()
}

// Failed returns a channel that receives an error if the gateway stops accepting connections by itself.
func (g *Gateway) Failed() <-chan error { return g.failed }

// ready returns the reason why the gateway cannot run commands now, or nil.
func (g *Gateway) ready(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	return g.server.Ready(ctx)
}

// Close stops the gateway and waits for it. The commands in progress get drainTimeout to finish.
func (g *Gateway) Close() error {
	ctx, cancel := context.WithTimeout(context.Background(), drainTimeout)
	defer cancel()
	err := g.server.Shutdown(ctx)
	g.serving.Wait()
	if errors.Is(err, context.DeadlineExceeded) { // expected while the cluster is down
		g.log.Warn("canceled the commands in progress", "waited", drainTimeout)
		return nil
	}
	return err
}
