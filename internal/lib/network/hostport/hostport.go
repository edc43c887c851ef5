// Package hostport parses addresses: HOST:PORT, in which the port may be a name, and URLs without a path.
package hostport

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"strconv"
	"strings"
	"unicode"
)

var errMalformed = errors.New("malformed address: use HOST:PORT, with an IPv6 address in brackets")

// Remote parses an address that other machines connect to, which must include a host.
func Remote(text string) (string, error) {
	a, err := parse(text)
	switch {
	case err != nil:
		return "", err
	case a.host == "":
		return "", errors.New("missing host, which other machines need to connect")
	}
	return a.remote()
}

// Listen parses an address to listen at. The host may be missing or *, which means all addresses of
// the machine. Port 0 means any free port.
func Listen(text string) (string, error) {
	a, err := parse(text)
	if err != nil {
		return "", err
	}
	if a.host == "*" {
		a.host = ""
	}
	return a.String(), nil
}

// Host returns the host of an address, with or without a port, as it appears in certificates: an IP
// address without a zone, or a name in lower case without a dot at its end.
func Host(text string) string {
	host, _ := withoutScheme(text)
	if a, err := parse(text); err == nil {
		host = a.host
	}
	host = strings.Trim(host, "[]")
	if ip, err := netip.ParseAddr(host); err == nil {
		return ip.WithZone("").String()
	}
	return strings.TrimSuffix(strings.ToLower(host), ".")
}

// Loopback reports whether a host means the local machine on every machine, like localhost and
// 127.0.0.1.
func Loopback(host string) bool {
	if ip, err := netip.ParseAddr(host); err == nil {
		return ip.Unmap().IsLoopback()
	}
	return strings.EqualFold(host, "localhost")
}

// schemes are the URL schemes that are accepted, and whether each means TLS.
var schemes = map[string]bool{"http": false, "https": true, "grpcs": true, "tls": true}

// Secure reports whether an address was written as a URL whose scheme means TLS.
func Secure(text string) bool {
	scheme, _, isURL := strings.Cut(strings.TrimSpace(text), "://")
	return isURL && schemes[strings.ToLower(scheme)]
}

// parseURL parses [SCHEME://]HOST[:PORT]. Its errors do not quote the text, which may contain a password.
func parseURL(text string) (*url.URL, error) {
	if strings.Contains(text, "@") {
		return nil, errors.New("a host cannot contain @")
	}
	if !strings.Contains(text, "://") {
		text = "//" + text
	}
	u, err := url.Parse(strings.ReplaceAll(text, "%", "%25")) // an IPv6 zone is written without escapes
	if err != nil || strings.ContainsAny(text, "?#") {
		return nil, errMalformed
	}
	if _, known := schemes[u.Scheme]; !known && u.Scheme != "" {
		return nil, errors.New("unknown scheme: use http, https, grpcs, tls or none")
	}
	if strings.Trim(u.Path, "/") != "" {
		return nil, errors.New("an endpoint cannot have a path")
	}
	return u, nil
}

// withoutScheme returns the HOST[:PORT] of an address. With an error, it returns the whole text.
func withoutScheme(text string) (string, error) {
	text = strings.TrimSpace(text)
	if !strings.Contains(text, "://") {
		return text, nil
	}
	u, err := parseURL(text)
	if err != nil {
		return text, err
	}
	return u.Host, nil
}

type address struct{ host, port string }

func (a address) String() string { return net.JoinHostPort(a.host, a.port) }

func (a address) remote() (string, error) {
	if n, _ := strconv.Atoi(a.port); n == 0 {
		return "", errors.New("cannot connect to port 0")
	}
	if a.host == "*" {
		return "", errors.New("cannot connect to host *")
	}
	return a.String(), nil
}

func parse(text string) (a address, err error) {
	plain, err := withoutScheme(text)
	if err != nil {
		return a, err
	}
	if a.host, a.port, err = net.SplitHostPort(plain); err != nil {
		return a, splitError(plain)
	}
	if strings.Contains(a.host, "@") { // it may follow a password, which must not be shown
		return a, errors.New("a host cannot contain @")
	}
	if strings.ContainsFunc(a.host, func(r rune) bool {
		return unicode.IsSpace(r) || unicode.IsControl(r) || strings.ContainsRune(`/\@?#"'=,;`, r)
	}) {
		return a, fmt.Errorf("invalid host %q", a.host)
	}
	if _, err := netip.ParseAddr(a.host); err != nil && strings.Contains(a.host, ":") {
		return a, fmt.Errorf("invalid IP address %q", a.host)
	}
	if isNumber(a.port) {
		return a, nil
	}
	if strings.Trim(a.port, "0123456789+-") == "" {
		return a, fmt.Errorf("invalid port %q", a.port)
	}
	n, err := net.LookupPort("tcp", strings.ToLower(a.port))
	if err != nil {
		return a, fmt.Errorf("unknown port name %q", a.port)
	}
	a.port = strconv.Itoa(n)
	return a, nil
}

func isNumber(port string) bool {
	_, err := strconv.ParseUint(port, 10, 16)
	return err == nil
}

// splitError returns the error for an address that [net.SplitHostPort] rejects.
func splitError(addr string) error {
	switch {
	case strings.Contains(addr, ":") && !strings.HasSuffix(addr, "]"):
		return errMalformed
	case isNumber(addr):
		return fmt.Errorf("missing host: use HOST:%s", addr)
	}
	return fmt.Errorf("missing port: use %s:PORT", addr)
}
