package hostport

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/semanode/sema/internal/lib/text/secret"
)

const (
	defaultHost = "127.0.0.1"
	defaultPort = "7362"
)

// webPorts has the default ports of two schemes, which are also the only port names in an endpoint.
var webPorts = map[string]string{"http": "80", "https": "443"}

var (
	portName      = regexp.MustCompile(`(?i)^([^/]*:)(https?)$`)
	nameSyntax    = regexp.MustCompile(`^[\w.-]+$`)
	numericSuffix = regexp.MustCompile(`(^|\.)\d+\.?$`) // some resolvers read such a name as an IPv4 address
)

// Endpoint returns the HOST:PORT for an endpoint in a client's configuration. The port is optional, and an empty host
// means this machine. The result has no scheme, so the caller must also check [Secure].
//
// The clients of all languages must agree on the result, and tests/conformance/endpoints.json has their common test cases.
func Endpoint(text string) (string, error) {
	text = strings.TrimSpace(text)
	if match := portName.FindStringSubmatch(text); match != nil {
		text = match[1] + webPorts[strings.ToLower(match[2])]
	}
	u, err := parseURL(text)
	if err != nil {
		return "", err
	}
	a := address{host: cmp.Or(u.Hostname(), defaultHost), port: cmp.Or(u.Port(), webPorts[u.Scheme], defaultPort)}
	if what := secret.Find(u.Host); what != "" && u.Port() == "" { // as a host name, it would be sent to a DNS server
		return "", errors.New("the value is " + what)
	}
	hasBrackets := strings.HasPrefix(u.Host, "[")
	switch {
	case u.Host == "":
		return "", errors.New("missing host")
	case isNumber(u.Host):
		return "", splitError(u.Host)
	case hasBrackets != strings.Contains(a.host, ":"), strings.HasSuffix(u.Host, ":"):
		return "", errMalformed
	case !isHost(a.host):
		return "", fmt.Errorf("invalid host %q", a.host)
	case !isNumber(a.port):
		return "", fmt.Errorf("invalid port %q", a.port)
	}
	return a.remote()
}

func isHost(host string) bool {
	_, err := netip.ParseAddr(host)
	isName := nameSyntax.MatchString(host) && !numericSuffix.MatchString(host)
	return err == nil || isName
}

// AllSecure reports whether there are endpoints, and each has a scheme that means TLS.
func AllSecure(endpoints []string) bool {
	isPlain := func(text string) bool { return !Secure(text) }
	return len(endpoints) > 0 && !slices.ContainsFunc(endpoints, isPlain)
}
