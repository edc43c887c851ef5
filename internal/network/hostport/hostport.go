// Package hostport parses addresses leniently: it also accepts named ports, IPv6 addresses without
// brackets, and URLs. Addresses that [net.Dial] accepts are not changed.
package hostport

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"unicode"
)

// defaultHost is used to dial an address without a host.
const defaultHost = "127.0.0.1"

var errMissingPort = errors.New("missing port")

// Dial parses an address to connect to. ":7362" means a port of this machine.
func Dial(text string) (string, error) {
	a, err := parse(text)
	switch {
	case err != nil:
		return "", err
	case a.host == "":
		a.host = defaultHost
		a.text = ""
	}
	return a.remote()
}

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
		a.text = ""
	}
	return a.String(), nil
}

// Host returns the host of an address, with or without a port, as it appears in certificates: an IP
// address without a zone, or a name in lower case without a dot at its end.
func Host(text string) string {
	text = strings.TrimSpace(text)
	host := strings.Trim(withoutScheme(text), "[]")
	if ip, err := netip.ParseAddr(host); err == nil {
		return ip.WithZone("").String()
	}
	if a, err := parse(text); err == nil {
		host = a.host
	}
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
var schemes = map[string]bool{"http": false, "https": true, "grpc": false, "grpcs": true, "tcp": false, "tls": true, "dns": false}

// Secure reports whether an address was written as a URL whose scheme means TLS.
func Secure(text string) bool { return schemes[schemeOf(text)] }

// schemeOf returns the scheme of a URL in lower case, or "" if text has none.
func schemeOf(text string) string {
	scheme, _, found := strings.Cut(strings.TrimSpace(text), "://")
	if !found {
		return ""
	}
	return strings.ToLower(scheme)
}

func withoutScheme(text string) string {
	scheme, rest, found := strings.Cut(text, "://")
	if _, known := schemes[strings.ToLower(scheme)]; !found || !known {
		return text
	}
	return strings.TrimSuffix(strings.TrimPrefix(rest, "/"), "/") // gRPC's dns:///host:port has three slashes
}

// address is a parsed address. text is the original text, or empty if it had to be changed.
type address struct{ text, host, port string }

func (a address) String() string {
	if a.text != "" {
		return a.text
	}
	return net.JoinHostPort(a.host, a.port)
}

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
	text = strings.TrimSpace(text)
	plain := withoutScheme(text)
	if a.host, a.port, err = net.SplitHostPort(plain); err == nil && plain == text && isNumber(a.port) {
		a.text = text
	} else if err != nil {
		if a.host, a.port, err = withoutBrackets(plain); err != nil {
			return a, err
		}
	}
	if strings.EqualFold(a.host, "localhost.") { // it is not in /etc/hosts, and DNS could return any address
		a.host = "localhost"
		a.text = ""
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

// withoutBrackets splits an IPv6 address with a port but without brackets, unless it may be an
// address without a port. If the last group has four digits, it is taken for the port, because a
// port is required.
func withoutBrackets(addr string) (host, port string, err error) {
	host, port = addr, ""
	if at := strings.LastIndexByte(addr, ':'); at >= 0 {
		host, port = addr[:at], addr[at+1:]
	}
	_, split := netip.ParseAddr(host)
	_, whole := netip.ParseAddr(addr)
	fourDigitPort := len(port) == 4 && isNumber(port)
	switch {
	case port != "" && split == nil && (whole != nil || fourDigitPort || strings.Contains(host, "%")):
		return host, port, nil
	case whole == nil && strings.Contains(addr, ":"):
		return "", "", fmt.Errorf("an IPv6 address needs brackets and a port: [%s]:PORT", addr)
	case strings.Count(addr, ":") > 1 && !strings.HasSuffix(addr, "]"):
		return "", "", errors.New("malformed address")
	case isNumber(addr):
		return "", "", fmt.Errorf("missing host: use HOST:%s", addr)
	}
	return "", "", fmt.Errorf("%w: use %s:PORT", errMissingPort, addr)
}
