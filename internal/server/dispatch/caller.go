package dispatch

import (
	"context"
	"crypto/tls"
	"fmt"
	"math"
	"net"
	"strings"
	"sync/atomic"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/lib/text/secret"
	"github.com/semanode/sema/internal/server/access"
	"github.com/semanode/sema/internal/server/clientport"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/identity"
)

// Origin describes the sender of a request or stream. All fields are optional.
type Origin struct {
	Addr, LocalAddr net.Addr
	TLS             *tls.ConnectionState // nil without TLS
	Authorization   []string             // the values of the authorization header
	Conn            *clientport.Conn     // slowed down if its requests are rejected
	// RequestBytes is the size of a request that stays in memory until it ends. It may be zero up to
	// [SmallRequestBytes].
	RequestBytes uint64

	// Forwarded means that another node forwarded the request, so it is not forwarded again.
	Forwarded bool
	// Forwarder and Account are that node's ID and its client's account. Any sender can claim them,
	// so they are ignored without [Config].FromNodes.
	Forwarder string
	Account   *wire.Account

	// InProcess marks a caller in this process. It has its own spans, so the dispatcher adds none.
	InProcess bool
	// Exclusive marks a protocol that needs a connection for each pending request and cannot notify
	// its clients of a shutdown, such as HTTP/1.1. Its waits use more memory, and while the node is
	// stopping, only renewals and releases are accepted.
	Exclusive bool
	// Abort, if set, ends the caller's requests when it is done.
	Abort context.Context
}

// Caller makes requests on behalf of one sender. It is safe for concurrent use.
type Caller struct {
	d           *Dispatcher
	origin      Origin
	auth        atomic.Pointer[authentication]
	forwardedTo atomic.Pointer[sema.Leader]
}

var _ wire.LockAPI = (*Caller)(nil)

// Caller returns the Caller for a sender.
func (d *Dispatcher) Caller(origin Origin) *Caller {
	if !d.cfg.FromNodes {
		origin.Forwarder = ""
		origin.Account = nil
	}
	return &Caller{d: d, origin: origin}
}

// Identity returns the caller's name in the access rules. It returns "" if access control is
// disabled or the caller is not authenticated.
func (c *Caller) Identity() string {
	if c.d.cfg.Access == nil {
		return ""
	}
	return c.authenticate().name()
}

// ForwardedTo returns the leader that served the caller's latest forwarded request, or nil.
func (c *Caller) ForwardedTo() *sema.Leader { return c.forwardedTo.Load() }

// address returns the caller's address for the audit log.
func (c *Caller) address() string {
	if c.origin.Addr == nil {
		return "unknown"
	}
	return c.origin.Addr.String()
}

// authentication is the result of identifying a caller under one version of the access rules.
type authentication struct {
	policy  *access.Policy
	id      *access.Identity // nil if err is set
	account *wire.Account
	until   time.Time // when the caller's JWT stops being valid; zero for other credentials
	err     error     // matches sema.ErrUnauthenticated
}

func (a *authentication) hasExpired() bool { return !a.until.IsZero() && !time.Now().Before(a.until) }

// afterExpiry calls f when the JWT expires, unless ctx is done. It reads the wall clock at least once a minute, because
// a timer ignores a correction of that clock.
func (a *authentication) afterExpiry(ctx context.Context, f func()) *time.Timer {
	var timer *time.Timer
	arm := func() { timer.Reset(min(time.Until(a.until), time.Minute)) }
	timer = time.AfterFunc(math.MaxInt64, func() {
		switch {
		case ctx.Err() != nil:
		case a.hasExpired():
			f()
		default:
			arm()
		}
	})
	arm()
	return timer
}

func (a *authentication) name() string {
	if a.id == nil {
		return ""
	}
	return a.id.Name()
}

// authenticate identifies the caller under the current access rules, at the current time. A timer alone would not
// enforce the expiry of a JWT, because HTTP repeats a wait or a watch with the same Caller.
func (c *Caller) authenticate() *authentication {
	a := c.identifyOnce()
	if a.hasExpired() {
		return &authentication{err: identity.ErrExpired}
	}
	return a
}

// identifyOnce identifies the caller once for each version of the access rules. Its JWT may have expired since.
//
// A failure is final, even if the JWT's key arrives a moment later. The request may already have derived its
// idempotency key from an empty [Caller.Identity].
func (c *Caller) identifyOnce() *authentication {
	policy := c.d.cfg.Access.Policy()
	previous := c.auth.Load()
	if previous != nil && previous.policy == policy {
		return previous
	}
	if previous != nil && previous.err != nil {
		return previous
	}
	a := &authentication{policy: policy}
	a.id, a.until, a.err = c.identify(policy)
	if a.err != nil && previous != nil {
		a.until = previous.until // an expiry during a request must not become a final rejection
	}
	if a.id != nil {
		own := a.id.Limits()
		cluster := a.id.Cluster()
		a.account = &wire.Account{Identity: a.id.Name(), Holds: own.Holds, Tickets: own.Tickets,
			AllHolds: cluster.Holds, AllNames: cluster.Names}
		if c.origin.Conn != nil {
			c.origin.Conn.Identify()
		}
	}
	c.auth.Store(a)
	return a
}

// identify looks up the caller's credentials. A token takes precedence over a certificate, because
// the certificate may only be needed to connect. until is zero unless the token is a JWT.
func (c *Caller) identify(policy *access.Policy) (id *access.Identity, until time.Time, err error) {
	o := &c.origin
	hasCertificate := o.TLS != nil && len(o.TLS.VerifiedChains) > 0 && len(o.TLS.VerifiedChains[0]) > 0
	if hasCertificate && len(o.Authorization) == 0 {
		id, err = policy.ByCertificate(o.TLS.VerifiedChains[0][0])
		return id, time.Time{}, err
	}
	token, err := c.bearerToken()
	if err != nil {
		return nil, time.Time{}, err
	}
	if strings.HasPrefix(token, secret.JWTPrefix) {
		return policy.ByJWT(token)
	}
	id, err = policy.ByToken(token)
	return id, time.Time{}, err
}

// bearerToken returns the token in the caller's authorization header.
func (c *Caller) bearerToken() (string, error) {
	o := &c.origin
	switch {
	case len(o.Authorization) == 0:
		return "", sema.ErrUnauthenticated
	case len(o.Authorization) > 1:
		return "", fmt.Errorf("%w: more than one authorization header", sema.ErrUnauthenticated)
	case strings.EqualFold(strings.TrimSpace(o.Authorization[0]), "Bearer"):
		return "", fmt.Errorf("%w: the bearer token is empty: set a token, or omit the authorization header", sema.ErrUnauthenticated)
	case o.TLS == nil && !c.d.cfg.InsecureTokens && !isLoopback(o.LocalAddr):
		return "", fmt.Errorf("%w: the token was rejected because it was sent without TLS and may have been intercepted: "+
			"use TLS and a new token; if a proxy terminates TLS and reaches the nodes over a private network, "+
			"start them with --insecure-tokens", sema.ErrUnauthenticated)
	}
	scheme, token, _ := strings.Cut(o.Authorization[0], " ")
	if !strings.EqualFold(scheme, "Bearer") {
		return "", fmt.Errorf("%w: the authorization header must have the form \"Bearer TOKEN\"", sema.ErrUnauthenticated)
	}
	return token, nil
}

// isLoopback reports whether a connection to this address comes from this machine.
func isLoopback(addr net.Addr) bool {
	tcp, ok := addr.(*net.TCPAddr)
	return ok && tcp.IP.IsLoopback()
}
