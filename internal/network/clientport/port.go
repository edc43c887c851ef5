// Package clientport keeps clients from wearing a node out. Whoever can reach the port can try, so
// what costs the node much and the client little is bounded:
//
//   - connections, each with memory and a handshake: [Port.Listen]
//   - messages that are begun and not ended, and calls that are opened only to be given up: [Conn]
//   - calls of clients that have not shown who they are: [Port.LimitAnonymousCalls]
//   - health watches, which anybody may open: [Port.LimitWatches]
//   - large requests, and answers that nobody reads: [LimitLargeRequests], [LimitLargeAnswers]
//
// The port also tells clients that speak gRPC from those that speak HTTP/1.1, which have a server of their own:
// [Port.HTTP].
//
// Where it can, the port makes a client wait instead of hanging up on it. One that costs too much
// by mistake only notices that it is slow, and one that does it on purpose could come back at once.
package clientport

import (
	"crypto/tls"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/semanode/sema/internal/telemetry/ratelimit"
)

const (
	// MaxMessageBytes is the largest message that the server accepts.
	MaxMessageBytes = 1 << 20
	// MaxStreams is how many calls of one connection may be open at once. An exchange is one
	// call, whatever it carries.
	MaxStreams = 10_000
)

// Config says whom a [Port] serves.
type Config struct {
	// MaxConns bounds the connections of each listener whose client is identified. Zero:
	// whoever connects is trusted, and nothing is limited.
	MaxConns int
	// Identities says that a client is anonymous until [Conn.Identify]. Otherwise it is
	// identified as soon as the handshakes, of TLS and HTTP/2, are over.
	Identities bool
	// HTTP says that clients may also speak HTTP/1.1: see [Port.HTTP]. It needs MaxConns.
	HTTP bool
	// Logger, if set, is told whom the port has turned away, and why.
	Logger hclog.Logger
}

// Port has the limits of one server for clients.
type Port struct {
	maxConns   int
	identities bool
	log        *ratelimit.Logger
	http       *httpListener // nil: clients speak gRPC only

	anonymousCalls atomic.Int64 // that are open
	watches        counter
}

// New returns a Port, which has no goroutine of its own.
func New(cfg Config) *Port {
	p := &Port{maxConns: cfg.MaxConns, identities: cfg.Identities, log: ratelimit.NewLogger(cfg.Logger)}
	if cfg.HTTP && cfg.MaxConns > 0 {
		p.http = &httpListener{conns: make(chan *HTTPConn), closed: make(chan struct{})}
	}
	return p
}

// Credentials returns what the server does with a connection before it reads calls: it speaks TLS
// if config is not nil, and from then on reads through a [Conn].
func (p *Port) Credentials(config *tls.Config) credentials.TransportCredentials {
	creds := insecure.NewCredentials()
	if config != nil {
		creds = credentials.NewTLS(config)
		if p.http != nil {
			creds = newTLSWithHTTP(config)
		}
		creds = tlsCreds{creds, p.log, p.http != nil}
	}
	if p.maxConns > 0 {
		creds = connCreds{creds, p}
	}
	return creds
}
