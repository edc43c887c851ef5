//go:build linux

package conformance

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"net"
	"sync"
	"time"
)

// tlsCase is a node's certificate and a client's TLS settings.
type tlsCase struct {
	name string
	// issue returns the certificates. By default, a root CA issues one for hosts.
	issue func() pki
	// hosts are the names and addresses in that certificate.
	hosts []string
	// encode converts the CA file from ASCII, if it is set.
	encode func([]byte) []byte

	host       string // of the endpoint; 127.0.0.1 by default
	serverName string

	// reconnects lets the first certificate of the CA file expire after the client has connected, and judges a second connection.
	reconnects bool

	rejected bool
	// only limits the case to the drivers whose names begin with one of these. Their libraries accept more than Go.
	only []string
}

const nodeName = "node.sema"

var tlsCases = []tlsCase{
	// Chains that Go accepts.
	{name: "root CA", issue: issuedBy(nil, nil)},
	{name: "CA without key usage, as from openssl req", issue: issuedBy(withoutKeyUsage, nil)},
	{name: "basic constraints that are not critical", issue: issuedBy(withLenientConstraints, nil)},
	{name: "no authority key ID", issue: withoutAuthorityKeyID},
	{name: "CA with name constraints", issue: issuedBy(constrainedTo("sema"), forHosts(nodeName)), serverName: nodeName},
	{name: "certificate without extended key usage", issue: issuedBy(nil, withUsage())},
	{name: "RSA keys", issue: issuedBy(withRSAKey, withRSAKey)},
	{name: "Ed25519 keys", issue: issuedBy(withEd25519Key, withEd25519Key)},
	{name: "node sends the intermediate", issue: hierarchy{sent: "leaf intermediate", trusted: "root"}.issue},
	{name: "node sends the root", issue: hierarchy{sent: "leaf intermediate root", trusted: "root"}.issue},
	{name: "file has the intermediate and the root", issue: hierarchy{sent: "leaf", trusted: "intermediate root"}.issue},
	{name: "file has only the intermediate", issue: hierarchy{sent: "leaf", trusted: "intermediate"}.issue},
	{name: "both have the intermediate", issue: hierarchy{sent: "leaf intermediate", trusted: "intermediate"}.issue},
	{name: "expired root above a trusted intermediate", issue: hierarchy{sent: "leaf intermediate old-root", trusted: "intermediate old-root"}.issue},
	{name: "file has an expired copy of the root", issue: hierarchy{sent: "leaf intermediate", trusted: "old-root root"}.issue},
	{name: "file has an expired copy of the intermediate", issue: hierarchy{sent: "leaf intermediate", trusted: "old-intermediate root"}.issue},
	{name: "a copy of the intermediate expires", issue: hierarchy{sent: "leaf intermediate", trusted: "intermediate root"}.issue, reconnects: true},
	{name: "client certificate", issue: hierarchy{sent: "leaf", trusted: "intermediate", client: "client"}.issue},
	{name: "file also has another CA", issue: hierarchy{sent: "leaf", trusted: "other intermediate"}.issue},
	{name: "self-signed certificate", issue: selfSigned},

	// CA files as editors and shells save them.
	{name: "CRLF", issue: hierarchy{sent: "leaf", trusted: "intermediate"}.issue, encode: replacing("\n", "\r\n")},
	{name: "CR", issue: issuedBy(nil, nil), encode: replacing("\n", "\r")},
	{name: "comment", issue: issuedBy(nil, nil), encode: replacing("-----BEGIN", "# Zürich\n-----BEGIN")},
	{name: "byte order mark", issue: issuedBy(nil, nil), encode: replacing("-----BEGIN", "\ufeff-----BEGIN")},
	{name: "UTF-16", issue: issuedBy(nil, nil), encode: toUTF16},
	{name: "joined without a newline", issue: issuedBy(nil, nil), encode: joinedWithoutNewline},

	// Host names that Go accepts.
	{name: "host name", hosts: []string{"localhost"}, host: "localhost"},
	{name: "host name in upper case", hosts: []string{"localhost"}, host: "LOCALHOST"},
	{name: "IPv4-mapped address", hosts: []string{"127.0.0.1"}, host: "::ffff:127.0.0.1"},
	{name: "IPv6 address", hosts: []string{"::1"}, host: "::1"},
	{name: "IPv6 address with a zone", hosts: []string{"::1"}, host: "::1%lo"},
	{name: "server name", hosts: []string{nodeName}, serverName: nodeName},
	{name: "server name in another case", hosts: []string{"Node.Sema"}, serverName: "NODE.sema"},
	{name: "server name with a trailing dot", hosts: []string{nodeName}, serverName: "node.sema."},
	{name: "trailing dot in both names", hosts: []string{"node.sema."}, serverName: "node.sema."},
	{name: "server name with a port", hosts: []string{nodeName}, serverName: "node.sema:7362"},
	{name: "server name with an underscore", hosts: []string{"sema_node_1"}, serverName: "sema_node_1"},
	{name: "IPv4 address as server name", hosts: []string{"192.0.2.1"}, serverName: "192.0.2.1"},
	{name: "IPv6 address as server name", hosts: []string{"2001:db8::1"}, serverName: "2001:DB8:0::1"},
	{name: "IPv6 address in brackets", hosts: []string{"2001:db8::1"}, serverName: "[2001:db8::1]"},
	{name: "IPv6 address with a port", hosts: []string{"2001:db8::1"}, serverName: "[2001:db8::1]:7362"},
	{name: "wildcard", hosts: []string{"*.sema.svc"}, serverName: "n1.sema.svc"},
	{name: "wildcard before one label", hosts: []string{"*.sema"}, serverName: "n1.sema"},
	{name: "wildcard for an underscore", hosts: []string{"*.sema_default.svc"}, serverName: "node_1.sema_default.svc."},

	// Settings that only some clients have ever accepted.
	{name: "common name", issue: issuedBy(nil, withCommonName(nodeName)), serverName: nodeName, only: []string{"python", "typescript"}},
	{name: "wildcard in the common name", issue: issuedBy(nil, withCommonName("*.sema.svc")), serverName: "n1.sema.svc", only: []string{"python", "typescript"}},
	{name: "international name", hosts: []string{"xn--zrich-kva.sema"}, serverName: "zürich.sema", only: []string{"python"}},
	{name: "CA file completes the client's chain", issue: hierarchy{sent: "leaf", trusted: "lower intermediate root", client: "lower-client"}.issue, only: []string{"python", "typescript"}},
	{name: "partial wildcard", hosts: []string{"n*.sema.svc"}, serverName: "n1.sema.svc", only: []string{"typescript"}},

	// Certificates that no client may accept.
	{name: "another name", hosts: []string{"other.sema"}, serverName: nodeName, rejected: true},
	{name: "another address", hosts: []string{"192.0.2.1", nodeName}, rejected: true},
	{name: "endpoint instead of the server name", hosts: []string{"127.0.0.1"}, serverName: "192.0.2.1", rejected: true},
	{name: "wildcard for two labels", hosts: []string{"*.svc"}, serverName: "n1.sema.svc", rejected: true},
	{name: "wildcard for no label", hosts: []string{"*.sema.svc"}, serverName: "sema.svc", rejected: true},
	{name: "bare wildcard", hosts: []string{"*", "*."}, host: "localhost", rejected: true},
	{name: "wildcard for an address", hosts: []string{"*.0.0.1"}, rejected: true},
	{name: "common name beside another name", issue: issuedBy(nil, withCommonName(nodeName, "other.sema")), serverName: nodeName, rejected: true},
	{name: "common name with a wildcard before one label", issue: issuedBy(nil, withCommonName("*.sema")), serverName: nodeName, rejected: true},
	{name: "address as common name", issue: issuedBy(nil, withCommonName("127.0.0.1")), rejected: true},
	{name: "another CA", issue: hierarchy{sent: "leaf intermediate root", trusted: "other"}.issue, rejected: true},
	{name: "another intermediate of the same root", issue: hierarchy{sent: "leaf intermediate root", trusted: "sibling"}.issue, rejected: true},
	{name: "missing intermediate", issue: hierarchy{sent: "leaf", trusted: "root"}.issue, rejected: true},
	{name: "expired certificate", issue: issuedBy(nil, expired), rejected: true},
	{name: "expired intermediate", issue: hierarchy{sent: "leaf", trusted: "old-intermediate other"}.issue, rejected: true},
	{name: "the intermediate expires", issue: hierarchy{sent: "leaf", trusted: "intermediate other"}.issue, reconnects: true, rejected: true},
	{name: "expired root", issue: hierarchy{sent: "leaf intermediate", trusted: "old-root other"}.issue, rejected: true},
	{name: "name outside the constraints", issue: issuedBy(constrainedTo("example"), forHosts(nodeName)), serverName: nodeName, rejected: true},
	{name: "certificate of a client", issue: issuedBy(nil, withUsage(x509.ExtKeyUsageClientAuth)), rejected: true},
	{name: "intermediate for clients", issue: hierarchy{sent: "leaf", trusted: "client-intermediate"}.issue, rejected: true},
}

func withoutKeyUsage(c *certificate) { c.KeyUsage = 0 }

func withUsage(usage ...x509.ExtKeyUsage) option {
	return func(c *certificate) { c.ExtKeyUsage = usage }
}

func constrainedTo(domain string) option {
	return func(c *certificate) { c.PermittedDNSDomains = []string{domain} }
}

func expired(c *certificate) { c.NotAfter = time.Now().Add(-time.Hour) }

func expiringIn(lifetime time.Duration) option {
	return func(c *certificate) { c.NotAfter = time.Now().Add(lifetime) }
}

func forHosts(hosts ...string) option {
	return func(c *certificate) {
		c.DNSNames = nil
		c.IPAddresses = nil
		for _, host := range hosts {
			if ip := net.ParseIP(host); ip != nil {
				c.IPAddresses = append(c.IPAddresses, ip)
			} else {
				c.DNSNames = append(c.DNSNames, host)
			}
		}
	}
}

func withCommonName(name string, hosts ...string) option {
	return func(c *certificate) {
		c.Subject.CommonName = name
		forHosts(hosts...)(c)
	}
}

// rsaKey is shared, because it is slow to generate.
var rsaKey = sync.OnceValue(func() *rsa.PrivateKey { return valueOf(rsa.GenerateKey(rand.Reader, 2048)) })

func withRSAKey(c *certificate) { c.key = rsaKey() }

func withEd25519Key(c *certificate) {
	c.key = ed25519.NewKeyFromSeed([]byte(rand.Text() + rand.Text())[:ed25519.SeedSize])
}

func replacing(old, replacement string) func([]byte) []byte {
	return func(file []byte) []byte { return bytes.ReplaceAll(file, []byte(old), []byte(replacement)) }
}

// joinedWithoutNewline returns a bundle of two copies of a file that lacks its final newline.
func joinedWithoutNewline(file []byte) []byte { return bytes.Repeat(bytes.TrimSpace(file), 2) }

// toUTF16 encodes ASCII as the redirection of Windows PowerShell does.
func toUTF16(file []byte) []byte {
	encoded := []byte{0xff, 0xfe}
	for _, b := range bytes.ReplaceAll(file, []byte("\n"), []byte("\r\n")) {
		encoded = append(encoded, b, 0)
	}
	return encoded
}
