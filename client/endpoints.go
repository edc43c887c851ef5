package client

import (
	"crypto/tls"
	"fmt"
	"slices"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/lib/network/hostport"
	"github.com/semanode/sema/internal/lib/text/secret"
)

// addresses returns the host:port of each endpoint. c must be valid.
func (c Config) addresses() []string {
	addrs := make([]string, len(c.Endpoints))
	for i, text := range c.Endpoints {
		addrs[i], _ = hostport.Endpoint(text)
	}
	return addrs
}

func (c Config) validateEndpoints() (errs []error) {
	if len(c.Endpoints) == 0 {
		return []error{&sema.InvalidError{Field: "Endpoints", Limit: "at least one host:port"}}
	}
	schemeEnablesTLS := c.hasTLSScheme() && c.TLS == nil && c.Credentials == nil
	seen := map[string]int{}
	for i, text := range c.Endpoints {
		addr, err := hostport.Endpoint(text)
		first, repeated := seen[addr]
		var want string
		switch {
		case err != nil:
			want = "[scheme://]host[:port], with a port from 1 to 65535, an IPv6 address in brackets, and no path"
		case repeated:
			want = fmt.Sprintf("a unique address, but this one repeats Endpoints[%d]", first)
		case schemeEnablesTLS && !hostport.Secure(text):
			want = "a TLS scheme on all endpoints or on none, because TLS applies to the whole client"
		default:
			seen[addr] = i
			continue
		}
		errs = append(errs, &sema.InvalidError{Field: fmt.Sprintf("Endpoints[%d]", i), Value: secret.Hide(text), Limit: want})
	}
	isInsecure := c.Credentials != nil && c.Credentials.Info().SecurityProtocol == "insecure"
	if isInsecure && c.hasTLSScheme() {
		errs = append(errs, &sema.InvalidError{Field: "Credentials", Value: "insecure", Limit: "TLS, which the scheme of an endpoint requires"})
	}
	return errs
}

func (c Config) hasTLSScheme() bool { return slices.ContainsFunc(c.Endpoints, hostport.Secure) }

// transportCredentials returns the credentials for all connections, including those to a leader that a node reports.
func (c Config) transportCredentials() credentials.TransportCredentials {
	if files, ok := c.Credentials.(reloadingCredentials); ok {
		files.log = c.Logger
		return files
	}
	switch {
	case c.Credentials != nil:
		return c.Credentials
	case c.TLS != nil:
		return credentials.NewTLS(c.TLS)
	case c.hasTLSScheme():
		return credentials.NewTLS(&tls.Config{MinVersion: tls.VersionTLS12}) // with the system's CAs
	}
	return insecure.NewCredentials()
}
