package dispatch

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"strings"
	"testing"

	"github.com/semanode/sema"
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
