package caller

import (
	"context"
	"time"

	"github.com/hashicorp/go-hclog"
	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
)

// Config holds the settings of a [Caller]. It has no defaults and is not validated: package client does both, and
// documents the effect of each setting for users.
type Config struct {
	TryTimeout              time.Duration // how long to wait for one node before trying the next
	BackoffBase, BackoffMax time.Duration // the first and the largest limit on the delay after a failed try
	Logger                  hclog.Logger
	TracerProvider          trace.TracerProvider // nil disables tracing
	// ConvertNoLeader, if set, returns the error that a call returns instead of a [NoLeaderError]. The result must wrap
	// the same errors.
	ConvertNoLeader func(*NoLeaderError) error

	// [NewLocal] ignores the remaining fields.

	Addresses         []string                                                 // the host:port of each endpoint, in the order in which they are tried
	LookupHost        func(ctx context.Context, host string) ([]string, error) // nil leaves host names to gRPC
	Credentials       credentials.TransportCredentials
	RequireEncryption bool                   // reject plaintext even if DialOptions replace Credentials
	TokenSource       func() (string, error) // nil without an access token
	InsecureToken     bool                   // send the token without TLS, and not only to loopback addresses
	UseProxy          bool                   // use the HTTP proxy that the environment configures
	Unary             bool                   // do not use multiplexed streams
	DialOptions       []grpc.DialOption
	// WarnNoResponse is called at most once, if no node has responded within 3 s of the first call. causes lists the
	// failure of each endpoint, with advice that names the flags of semanode.
	WarnNoResponse func(causes string)
}
