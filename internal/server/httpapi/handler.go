// Package httpapi implements Sema's HTTP/JSON API. A node serves it on its client port, and
// "semanode ui" serves it locally. openapi.json describes all routes.
//
// The API is designed so that simple clients are safe. An acquire returns status 200 only if the
// caller holds the lock. The key "token" only ever holds the caller's own token; other clients'
// tokens appear as "holderToken".
package httpapi

import (
	"context"
	"net/http"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/client/retry"
	"github.com/semanode/sema/internal/lib/telemetry/ratelimit"
	"github.com/semanode/sema/internal/wire"
)

// responseTime limits a call that does not wait in a queue, including its retries.
const responseTime = 10 * time.Second

// Backend makes calls on behalf of the sender of one request. It must not report a guess as a result: if a call may have
// taken effect, the error must match [sema.ErrOutcomeUnknown]. The handler retries where that is safe.
type Backend interface {
	wire.LockAPI
	// Watch is like [wire.Backend.Watch].
	Watch(ctx context.Context, req wire.WatchRequest, send func(wire.EncodedChange) error) error
	// Reserve reserves the memory for all tries of a request and for the pauses between them, plus extraBytes. Until
	// release is called, the reservation covers the calls with the returned context, including a further Reserve.
	Reserve(ctx context.Context, priority wire.Priority, extraBytes uint64) (_ context.Context, release func(), err error)
	// Identity returns the sender's identity, or "" if it is unknown. It keeps the idempotency keys of
	// different callers separate.
	Identity() string
}

// Config configures the handler.
type Config struct {
	// Backend returns the backend for a request. It is required.
	Backend func(*http.Request) Backend
	// AccessControl means that the backend rejects every caller without an identity.
	AccessControl bool
	// Leader, if set, returns this node's current leader, or the zero value. It must not block.
	Leader func() (leader sema.Leader, self bool)
	// Stopping, if set, ends waiting requests and streams when it is done.
	Stopping context.Context
	// Names lists host names and *.DOMAIN patterns that requests without TLS may use in addition to IP
	// addresses and private names. Ports are ignored.
	Names []string
	// Page, if set, serves the web UI at / and under /page/.
	Page http.Handler
	// Logger, if set, logs requests that are rejected because of their host or origin, and attempts that two addresses share.
	Logger hclog.Logger
}

// New returns the handler for all routes.
func New(cfg Config) http.Handler {
	if cfg.Stopping == nil {
		cfg.Stopping = context.Background()
	}
	a := &api{Config: cfg, budget: retry.NewBudget(), log: ratelimit.NewLogger(cfg.Logger)}
	return newGuard(cfg.Names, cfg.Logger, a.admit, a.serve)
}

type api struct {
	Config
	allocators allocatorsByIdentity
	budget     *retry.Budget
	slowCalls  retry.SlowCalls
	batched    batchedCalls
	log        *ratelimit.Logger
}
