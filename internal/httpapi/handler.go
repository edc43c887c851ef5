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

	"github.com/semanode/sema/client"
)

// answerTime is how long a call may take that does not wait for anybody.
const answerTime = 10 * time.Second

// Config configures the handler.
type Config struct {
	// Client makes the calls, using each request's context. It is required.
	Client *client.Client
	// Caller returns the identity of the sender of the request with the given context, or "" if it is
	// unknown. It keeps the idempotency keys of different callers separate. If Caller is nil, all
	// requests have the same caller.
	Caller func(context.Context) string
	// Stopping, if set, ends waiting requests and streams when it is done.
	Stopping context.Context
	// Names lists host names and *.DOMAIN patterns that requests without TLS may use in addition to IP
	// addresses and private names. Ports are ignored.
	Names []string
	// Page, if set, serves the web UI at / and under /page/.
	Page http.Handler
	// Logger, if set, logs requests that are rejected because of their host or origin.
	Logger hclog.Logger
}

// New returns the handler for all routes.
func New(cfg Config) http.Handler {
	if cfg.Caller == nil {
		cfg.Caller = func(context.Context) string { return "" }
	}
	if cfg.Stopping == nil {
		cfg.Stopping = context.Background()
	}
	return newGuard(cfg.Names, cfg.Logger, &api{Config: cfg, sessions: newSessions(cfg.Client.Backend())})
}

// api is the handler.
type api struct {
	Config
	sessions *sessions
}
