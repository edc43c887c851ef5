package servecmd

import (
	"context"
	"errors"
	"net"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/cmd/semanode/internal/localcluster"
	"github.com/semanode/sema/cmd/semanode/internal/rediscmd"
	"github.com/semanode/sema/cmd/semanode/internal/settings"
)

// parseDevRedis parses the value of --redis, and returns nil if it is empty. The gateway has no TLS and
// no password, so other machines may reach it only if they may also reach the nodes.
func parseDevRedis(text, listen string) (*rediscmd.Address, error) {
	if text == "" {
		return nil, nil
	}
	addr, err := rediscmd.ParseAddress("redis", text)
	if err == nil && !addr.Local() && net.ParseIP(listen).IsLoopback() {
		err = settings.Invalid("redis", text, "a loopback address or unix:PATH, unless --listen also admits other machines")
	}
	return &addr, err
}

// devGateway is a Redis gateway that owns its client.
type devGateway struct {
	*rediscmd.Gateway
	client *client.Client
}

func (d dev) openGateway(ctx context.Context, local *localcluster.Cluster) (*devGateway, error) {
	c, err := client.New(client.Config{Endpoints: local.Addrs})
	if err != nil {
		return nil, err
	}
	gateway, err := rediscmd.Open(ctx, rediscmd.Config{Address: *d.redis, Client: c, Logger: d.logger.Named("redis")})
	if err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return &devGateway{gateway, c}, nil
}

func (g *devGateway) Close() error { return errors.Join(g.Gateway.Close(), g.client.Close()) }
