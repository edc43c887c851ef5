package hostport

import (
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/semanode/sema/internal/text/secret"
)

// Endpoint is like [Dial] for an endpoint in a client's configuration, whose port is optional. The result has no
// scheme, so the caller must also check [Secure].
func Endpoint(text string) (string, error) {
	text = strings.TrimSpace(text)
	plain := withoutScheme(text)
	switch {
	case plain == "":
		return "", errors.New("missing host")
	case strings.Contains(plain, "://"):
		return "", errors.New("unknown scheme")
	case strings.Contains(plain, "/"):
		return "", errors.New("an endpoint cannot have a path")
	}
	addr, err := Dial(text)
	if !errors.Is(err, errMissingPort) {
		return addr, err
	}
	if what := secret.Find(plain); what != "" { // as a host name, it would be sent to a DNS server
		return "", errors.New("the value is " + what)
	}
	if _, err := netip.ParseAddr(strings.Trim(plain, "[]")); err != nil && isMistypedHost(plain) {
		return "", fmt.Errorf("invalid host %q", plain)
	}
	return Dial(plain + ":" + defaultPort(text))
}

// isMistypedHost matches text that cannot be a host name: an unexpanded variable, or a name whose last label is a number.
var isMistypedHost = regexp.MustCompile(`[${}<>%]|(?:^|\.)\d+$`).MatchString

func defaultPort(text string) string {
	switch schemeOf(text) {
	case "https":
		return "443"
	case "http":
		return "80"
	}
	return "7362"
}

// AllSecure reports whether there are endpoints, and each has a scheme that means TLS.
func AllSecure(endpoints []string) bool {
	isPlain := func(text string) bool { return !Secure(text) }
	return len(endpoints) > 0 && !slices.ContainsFunc(endpoints, isPlain)
}
