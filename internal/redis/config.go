package redis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/redis/keyspace"
	"github.com/semanode/sema/internal/wire"
)

// Defaults of [Config].
const (
	DefaultMaxConnections = 10_000
	DefaultCommandTimeout = 10 * time.Second
)

// MaxPasswordBytes is the maximum length of [Config].Password.
const MaxPasswordBytes = 512

// Backend is the part of [wire.LockAPI] that a [Server] needs.
type Backend interface {
	keyspace.Swapper
	Status(ctx context.Context, req wire.StatusRequest) (sema.ClusterStatus, error)
}

// Config configures a [Server]. Only Backend is required.
type Config struct {
	// Backend is the connection to the cluster. The Server does not close it.
	Backend Backend
	// Password, if not empty, is required with AUTH or HELLO before any other command.
	Password string
	// MaxConnections limits the open connections of all listeners together.
	MaxConnections int
	// CommandTimeout limits how long a command waits for the cluster.
	CommandTimeout time.Duration
	// AllowPlainSet lets SET and MSET create a key without NX or an earlier read. That is how a cache
	// uses Redis, and no lock library does it, but the libraries' own tests do.
	AllowPlainSet bool
	// Version is the version of Sema that INFO reports.
	Version string
	// Logger receives the log. If it is nil, nothing is logged.
	Logger *slog.Logger
	// Metrics, if not nil, has the Server's metrics registered from Open until Close.
	Metrics prometheus.Registerer
}

// Validate returns all errors in the configuration, joined.
func (c Config) Validate() error {
	var errs []error
	if c.Backend == nil {
		errs = append(errs, errors.New("the gateway needs a connection to a cluster"))
	}
	if len(c.Password) > MaxPasswordBytes {
		errs = append(errs, fmt.Errorf("the password has %d bytes: use at most %d", len(c.Password), MaxPasswordBytes))
	}
	if c.MaxConnections < 0 {
		errs = append(errs, errors.New("the connection limit must not be negative"))
	}
	if c.CommandTimeout < 0 {
		errs = append(errs, errors.New("the command timeout must not be negative"))
	}
	return errors.Join(errs...)
}

func (c Config) withDefaults() Config {
	c.MaxConnections = cmp.Or(c.MaxConnections, DefaultMaxConnections)
	c.CommandTimeout = cmp.Or(c.CommandTimeout, DefaultCommandTimeout)
	c.Version = cmp.Or(c.Version, "unknown")
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return c
}
