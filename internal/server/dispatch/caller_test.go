package dispatch

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/server/access"
	"github.com/semanode/sema/internal/wire/identity"
)

func TestRejectedAuthorizationNamesItsCause(t *testing.T) {
	valid := authenticated(t)
	token := valid.origin.Authorization[0]
	withCertificate := &tls.ConnectionState{VerifiedChains: [][]*x509.Certificate{{new(x509.Certificate)}}}
	for name, tc := range map[string]struct {
		tls          *tls.ConnectionState
		header, want string
	}{
		"no TLS":                   {nil, token, "use TLS and a new token"},
		"no TLS behind a proxy":    {nil, token, "--insecure-tokens"},
		"empty":                    {new(tls.ConnectionState), "Bearer ", "token is empty"},
		"empty without TLS":        {nil, "bearer", "token is empty"},
		"empty with a certificate": {withCertificate, "Bearer", "token is empty"},
		"other scheme":             {new(tls.ConnectionState), "Basic", "Bearer TOKEN"},
	} {
		caller := valid.d.Caller(Origin{TLS: tc.tls, Authorization: []string{tc.header}})
		err := caller.authenticate().err
		if !errors.Is(err, sema.ErrUnauthenticated) || !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%s: got %v, want ErrUnauthenticated with %q", name, err, tc.want)
		}
	}
}

// HTTP derives an idempotency key from the identity before the request is authorized.
func TestFailedAuthenticationOutlastsNewRules(t *testing.T) {
	caller := authenticated(t)
	underEarlierRules := &authentication{policy: new(access.Policy), err: sema.ErrUnauthenticated}
	caller.auth.Store(underEarlierRules)
	if err := caller.authenticate().err; !errors.Is(err, sema.ErrUnauthenticated) {
		t.Errorf("got %v, want ErrUnauthenticated", err)
	}
}

// HTTP repeats a wait or a watch with the same Caller.
func TestRememberedAuthenticationExpires(t *testing.T) {
	caller := authenticated(t)
	remembered := *caller.authenticate()
	remembered.until = time.Now().Add(-time.Second)
	caller.auth.Store(&remembered)
	if err := caller.authenticate().err; !errors.Is(err, identity.ErrExpired) {
		t.Errorf("got %v, want ErrExpired", err)
	}
}
