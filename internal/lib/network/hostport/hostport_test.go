package hostport_test

import (
	"strings"
	"testing"

	"github.com/semanode/sema/internal/lib/network/hostport"
)

// Each case has the expected results of Listen and Remote. A result that starts with "!" is the
// expected error.
func TestAddresses(t *testing.T) {
	for _, tc := range []struct{ text, listen, remote string }{
		{"10.0.0.1:7362", "10.0.0.1:7362", "10.0.0.1:7362"},
		{" 10.0.0.1:7362\n", "10.0.0.1:7362", "10.0.0.1:7362"},
		{"[::1]:7362", "[::1]:7362", "[::1]:7362"},
		{"::1:7362", "!in brackets", "!in brackets"},
		{"http://::1:7362", "!in brackets", "!in brackets"},
		{"::1", "!in brackets", "!in brackets"},
		{"[::1]", "!missing port", "!missing port"},
		{"[fe80::1%eth0]:7362", "[fe80::1%eth0]:7362", "[fe80::1%eth0]:7362"},
		{"http://[fe80::1%eth0]:7362", "[fe80::1%eth0]:7362", "[fe80::1%eth0]:7362"},
		{"n1.example.com:7362", "n1.example.com:7362", "n1.example.com:7362"},
		{"N1.Example.com.:7362", "N1.Example.com.:7362", "N1.Example.com.:7362"},
		{"LocalHost.:7362", "LocalHost.:7362", "LocalHost.:7362"},
		{"n1.example.com", "!missing port", "!missing port"},
		{"7362", "!HOST:7362", "!HOST:7362"},
		{":7362", ":7362", "!missing host"},
		{"*:7362", ":7362", "!host *"},
		{"0.0.0.0:0", "0.0.0.0:0", "!port 0"},
		{"n1:http", "n1:80", "n1:80"},
		{"n1:HTTPS", "n1:443", "n1:443"},
		{"n1:no-such-port", "!unknown port", "!unknown port"},
		{"n1:65536", "!invalid port", "!invalid port"},
		{"n1:-1", "!invalid port", "!invalid port"},
		{"n1:", "!invalid port", "!invalid port"},
		{"http://n1:7362", "n1:7362", "n1:7362"},
		{"https://n1:7362/", "n1:7362", "n1:7362"},
		{"TCP://10.0.0.1:7362", "!unknown scheme", "!unknown scheme"},
		{"dns:///n1:7362", "!unknown scheme", "!unknown scheme"},
		{"http://[::1]:7362", "[::1]:7362", "[::1]:7362"},
		{"http://n1", "!missing port", "!missing port"},
		{"http://n1:7362/v1", "!path", "!path"},
		{"http://me@n1:7362", "!cannot contain @", "!cannot contain @"},
		{"unix:///run/x", "!", "!"},
		{"a b:7362", "!invalid host", "!invalid host"},
		{`"n1":7362`, "!invalid host", "!invalid host"},
		{"[n1:x]:7362", "!invalid IP address", "!invalid IP address"},
		{"", "!missing port", "!missing port"},
	} {
		for _, as := range []struct {
			name string
			read func(string) (string, error)
			want string
		}{{"Listen", hostport.Listen, tc.listen}, {"Remote", hostport.Remote, tc.remote}} {
			got, err := as.read(tc.text)
			if why, refused := strings.CutPrefix(as.want, "!"); refused {
				if err == nil || !strings.Contains(err.Error(), why) {
					t.Errorf("%s(%q) is %q, %v; want an error with %q", as.name, tc.text, got, err, why)
				}
			} else if err != nil || got != as.want {
				t.Errorf("%s(%q) is %q, %v; want %q", as.name, tc.text, got, err, as.want)
			}
		}
	}
}

func TestHost(t *testing.T) {
	for text, want := range map[string]string{
		"10.0.0.1": "10.0.0.1", "10.0.0.1:7362": "10.0.0.1", "::1": "::1", "[::1]": "::1", "[2001:DB8::1]:7362": "2001:db8::1",
		"2001:db8::1:7362": "2001:db8::1:7362", // an address, as no port is needed
		"fe80::1%eth0":     "fe80::1", "[fe80::1%eth0]:7362": "fe80::1", "N1.Example.com.": "n1.example.com", "n1:7362": "n1",
		"*.example.com": "*.example.com", "https://n1.example.com:7362/": "n1.example.com", "https://n1/": "n1", " n1 ": "n1", "a b": "a b",
	} {
		if got := hostport.Host(text); got != want {
			t.Errorf("Host(%q) is %q, want %q", text, got, want)
		}
	}
}

func TestLoopback(t *testing.T) {
	for host, want := range map[string]bool{"127.0.0.1": true, "127.9.9.9": true, "::1": true, "::1%lo": true, "::ffff:127.0.0.1": true,
		"localhost": true, "LocalHost": true, "localhost.": false, "0.0.0.0": false, "n1": false, "": false, "localhost.example.com": false} {
		if got := hostport.Loopback(host); got != want {
			t.Errorf("Loopback(%q) is %v", host, got)
		}
	}
}

func TestSecureRecognizesTLSSchemes(t *testing.T) {
	for text, want := range map[string]bool{
		"https://n1": true, " GRPCS://n1": true, "tls://n1:1": true, "http://n1": false, "n1:443": false, "tls": false,
	} {
		if got := hostport.Secure(text); got != want {
			t.Errorf("Secure(%q) is %v", text, got)
		}
	}
}
