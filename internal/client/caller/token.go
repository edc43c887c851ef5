package caller

import (
	"context"
	"errors"
	"net"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/core/apierror"
	"github.com/semanode/sema/internal/lib/network/hostport"
	"github.com/semanode/sema/internal/wire"
)

// tokenCredentials adds the token to calls. It implements [credentials.PerRPCCredentials].
type tokenCredentials struct {
	source   func() (string, error)
	insecure bool          // send the token even without TLS
	check    *clusterCheck // nil for an endpoint
}

// newTokenCredentials returns nil if there is no token.
func newTokenCredentials(cfg Config) *tokenCredentials {
	if cfg.TokenSource == nil {
		return nil
	}
	return &tokenCredentials{source: cfg.TokenSource, insecure: cfg.InsecureToken}
}

// option returns the dial option that adds the token to calls to n.
func (c *tokenCredentials) option(n *node) grpc.DialOption {
	if c == nil {
		return grpc.EmptyDialOption{}
	}
	host, _, err := net.SplitHostPort(n.addr)
	local := err == nil && hostport.Loopback(host)
	return grpc.WithPerRPCCredentials(&tokenCredentials{source: c.source, insecure: c.insecure || local, check: n.check})
}

func (c *tokenCredentials) GetRequestMetadata(ctx context.Context, _ ...string) (map[string]string, error) {
	info, ok := credentials.RequestInfoFromContext(ctx)
	if !c.insecure && (!ok || credentials.CheckSecurityLevel(info.AuthInfo, credentials.PrivacyAndIntegrity) != nil) {
		return nil, unauthenticated(errors.New("refusing to send the access token over an unencrypted connection: use TLS"))
	}
	if c.check.isBypassed(ctx) { // the address may belong to another cluster
		return nil, nil
	}
	token, err := c.source()
	if err != nil {
		return nil, unauthenticated(err)
	}
	return map[string]string{"authorization": "Bearer " + token}, nil
}

// unauthenticated returns the error for a call that was not sent because its token is unavailable.
func unauthenticated(cause error) error {
	return wire.ErrorToStatus(apierror.WithKind(sema.ErrUnauthenticated, cause))
}

// RequireTransportSecurity implements [credentials.PerRPCCredentials]. It returns false, because
// the requirement depends on the address: GetRequestMetadata checks it.
func (c *tokenCredentials) RequireTransportSecurity() bool { return false }
