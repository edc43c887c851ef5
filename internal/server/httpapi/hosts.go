package httpapi

import (
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strings"
)

// privateDomains are reserved for loopback (RFC 6761) and for local networks (RFC 6762, RFC 8375, ICANN). Nobody can
// register a name in them, so a public web site cannot use one for DNS rebinding.
var privateDomains = []string{".localhost", ".local", ".home.arpa", ".internal"}

// allowedHosts is the set of host names that are safe from DNS rebinding. In that attack, a web site points its own
// name at a node after its page has loaded, and the browser then treats the node as part of the site.
type allowedHosts struct {
	names    []string // normalized
	suffixes []string // normalized, with a leading dot
}

// newAllowedHosts returns the built-in set extended by patterns of the form NAME or *.DOMAIN. Ports are ignored.
func newAllowedHosts(patterns []string) allowedHosts {
	hosts := allowedHosts{suffixes: slices.Clone(privateDomains)}
	for _, pattern := range patterns {
		if name := hostName(pattern); strings.HasPrefix(name, "*.") {
			hosts.suffixes = append(hosts.suffixes, name[1:])
		} else {
			hosts.names = append(hosts.names, name)
		}
	}
	return hosts
}

// contains reports whether HOST or HOST:PORT is allowed. IP addresses involve no DNS, and only the local network can
// resolve a name without a dot. Browsers never send an empty host.
func (h allowedHosts) contains(host string) bool {
	name := hostName(host)
	if !strings.Contains(name, ".") || slices.Contains(h.names, name) {
		return true
	}
	if slices.ContainsFunc(h.suffixes, func(suffix string) bool { return strings.HasSuffix(name, suffix) }) {
		return true
	}
	_, err := netip.ParseAddr(name)
	return err == nil
}

// hostName returns the lower-case name or IP address in HOST or HOST:PORT, without a trailing dot.
func hostName(host string) string {
	if strings.Contains(host, ":") { // SplitHostPort would allocate an error
		if name, _, err := net.SplitHostPort(host); err == nil {
			host = name
		}
	}
	return strings.ToLower(strings.TrimSuffix(strings.Trim(host, "[]"), "."))
}

var hostPattern = regexp.MustCompile(`^(\*\.)?[\w-]+(\.[\w-]+)*\.?(:\d+)?$`)

// ValidHostPattern reports whether pattern is a host name, an IP address or *.DOMAIN, with an optional port.
func ValidHostPattern(pattern string) bool {
	_, err := netip.ParseAddr(hostName(pattern))
	return err == nil || hostPattern.MatchString(pattern)
}
