package transport

import (
	"context"
	"crypto/x509"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	"github.com/semanode/sema"
	"github.com/semanode/sema/access"
	"github.com/semanode/sema/internal/clientport"
)

// caller is the origin of a call, or of a stream, on the client port.
type caller struct {
	control *access.Control
	token   string            // "": none came with the call
	cert    *x509.Certificate // verified; nil: none was shown
	refused error             // why the token does not count
	from    string            // address
	current atomic.Pointer[authentication]

	conn      *clientport.Conn // nil: it is trusted
	stopping  context.Context  // the server is
	delay     time.Duration    // before the next answer; used by the goroutine that calls authorize
	allowedAs *authentication  // who the caller was when the latest call was allowed; likewise
}

// authentication is the result of identifying a caller by one version of the access rules.
type authentication struct {
	policy  *access.Policy
	id      *access.Identity // nil with err
	account *Account
	err     error // matches sema.ErrUnauthenticated
}

// newCaller returns the caller of a call, with the token and the certificate that came with it. If
// there are both, only the token counts. It was sent on purpose, while the certificate may only be
// needed to connect.
func (a *authorizer) newCaller(ctx context.Context) *caller {
	c := &caller{control: a.control, from: "unknown", stopping: a.stopping}
	p, ok := peer.FromContext(ctx)
	if !ok {
		p = new(peer.Peer)
	}
	if p.Addr != nil {
		c.from = p.Addr.String()
	}
	auth, conn := clientport.AuthOf(p)
	c.conn = conn
	tls, secure := auth.(credentials.TLSInfo)
	if chains := tls.State.VerifiedChains; secure && len(chains) > 0 && len(chains[0]) > 0 {
		c.cert = chains[0][0]
	}
	switch values := metadata.ValueFromIncomingContext(ctx, "authorization"); {
	case len(values) == 0:
		return c
	case len(values) > 1:
		c.refused = fmt.Errorf("%w: more than one authorization header", sema.ErrUnauthenticated)
	case !secure && !a.insecureTokens && !isLoopback(p.LocalAddr):
		c.refused = fmt.Errorf("%w: the token was rejected because it was sent without TLS and may have been intercepted: use TLS and a new token", sema.ErrUnauthenticated)
	default:
		scheme, token, found := strings.Cut(values[0], " ")
		if c.token = token; !found || !strings.EqualFold(scheme, "Bearer") || token == "" {
			c.refused = fmt.Errorf("%w: the authorization header must have the form \"Bearer TOKEN\"", sema.ErrUnauthenticated)
		}
	}
	return c
}

// isLoopback reports whether a connection to this address comes from this machine.
func isLoopback(addr net.Addr) bool {
	tcp, ok := addr.(*net.TCPAddr)
	return ok && tcp.IP.IsLoopback()
}

// authenticate identifies the caller by the current access rules.
func (c *caller) authenticate() *authentication {
	policy := c.control.Policy()
	if k := c.current.Load(); k != nil && k.policy == policy {
		return k
	}
	k := &authentication{policy: policy, err: c.refused}
	switch {
	case k.err != nil:
	case c.token != "":
		k.id, k.err = policy.ByToken(c.token)
	case c.cert != nil:
		k.id, k.err = policy.ByCertificate(c.cert)
	default:
		k.err = sema.ErrUnauthenticated
	}
	if k.id != nil {
		k.account = newAccount(k.id)
		if c.conn != nil {
			c.conn.Identify()
		}
	}
	c.current.Store(k)
	return k
}

// name returns the identity's name, "" if the access rules do not know the caller.
func (c *caller) name() string { return c.authenticate().name() }

func (k *authentication) name() string {
	if k.id != nil {
		return k.id.Name()
	}
	return ""
}

type callerKey struct{}

type accountContextKey struct{}

// withCallerAccount returns the context for a call that was allowed. It carries the caller's
// account as it was then, because the rules may change before the call is carried out.
func withCallerAccount(ctx context.Context, a *Account) context.Context {
	return context.WithValue(ctx, accountContextKey{}, a)
}

// callerOf returns the caller of the call that ctx belongs to. It is nil without access control,
// and for calls from nodes or from within this process.
func callerOf(ctx context.Context) *caller {
	c, _ := ctx.Value(callerKey{}).(*caller)
	return c
}
