package secret_test

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/semanode/sema/internal/lib/text/secret"
	"github.com/semanode/sema/internal/testutil"
)

// newToken returns the n-th token. Tokens are the same in each run, since a random one might look
// like a word.
func newToken(n int) string { return secret.NewToken(sha256.Sum256([]byte{byte(n), byte(n >> 8)})) }

// leaks reports whether text contains a part of a secret that is long enough to be useful.
func leaks(text, hidden string) bool {
	for at := 0; at+16 <= len(hidden); at++ {
		if strings.Contains(text, hidden[at:at+16]) {
			return true
		}
	}
	return false
}

// A token is hidden, whatever is around it.
func TestHideTokens(t *testing.T) {
	for n := range testutil.Scale(50, 200) {
		token := newToken(n)
		digits := strings.TrimPrefix(token, secret.TokenPrefix)
		for _, text := range []string{
			token, digits,
			"unknown flag: --" + token,
			fmt.Sprintf("invalid name %q: want something else", token),
			"open /etc/" + token + ": no such file",
			"lookup " + token + ".example.com: no such host",
			token + "\n", "Bearer " + token, "token=" + digits + ",x",
			token[:len(token)-1], token[:40], "sema_ " + digits,
			token[:30] + " " + token[30:], token[:30] + "\n    " + token[30:],
			fmt.Sprintf("%q", token[:30]+"\n"+token[30:]),
		} {
			if got := secret.Hide(text); leaks(got, digits) || !strings.Contains(got, secret.Hidden) {
				t.Fatalf("%q became %q", text, got)
			}
		}
		for _, text := range []string{digits[:40], "x: " + digits[8:]} {
			if got := secret.Suspect(text); leaks(got, digits) {
				t.Fatalf("%q became %q", text, got)
			}
		}
	}
}

// Private keys of every kind are hidden: complete, truncated and without their first line, also
// when they are quoted or on a single line.
func TestHideKeys(t *testing.T) {
	testutil.Slow(t) // generates an RSA key
	for name, block := range keys(t) {
		text := string(pem.EncodeToMemory(block))
		body := strings.SplitN(text, "\n", 2)[1]
		for _, form := range []string{
			text, text[:64], text[:100], body, strings.ReplaceAll(text, "\n", "; "), strings.ReplaceAll(text, "\n", " "), strings.TrimSpace(body),
		} {
			for _, message := range []string{form, fmt.Sprintf("invalid tls-key %q: want a file", form), "open " + form + ": no such file"} {
				got := secret.Hide(message)
				for line := range strings.Lines(body) {
					if line = strings.TrimSpace(line); !strings.HasPrefix(line, "-----") && leaks(got, line) {
						t.Errorf("%s: %q became %q", name, message, got)
					}
				}
			}
		}
		if got := secret.Hide(fmt.Sprintf("invalid tls-key %q: want a file", text)); got != `invalid tls-key "(not shown)\n": want a file` {
			t.Errorf("%s: the surrounding text was lost: %s", name, got)
		}
	}
}

func keys(t *testing.T) map[string]*pem.Block {
	t.Helper()
	all := map[string]*pem.Block{}
	must := func(der []byte, err error) []byte {
		if err != nil {
			t.Fatal(err)
		}
		return der
	}
	for _, curve := range []elliptic.Curve{elliptic.P256(), elliptic.P384(), elliptic.P521()} {
		key, err := ecdsa.GenerateKey(curve, rand.Reader)
		if err != nil {
			t.Fatal(err)
		}
		all[curve.Params().Name] = &pem.Block{Type: "EC PRIVATE KEY", Bytes: must(x509.MarshalECPrivateKey(key))}
		all[curve.Params().Name+" in PKCS #8"] = &pem.Block{Type: "PRIVATE KEY", Bytes: must(x509.MarshalPKCS8PrivateKey(key))}
	}
	_, ed, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	all["Ed25519"] = &pem.Block{Type: "PRIVATE KEY", Bytes: must(x509.MarshalPKCS8PrivateKey(ed))}
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	all["RSA"] = &pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)}
	all["RSA in PKCS #8"] = &pem.Block{Type: "PRIVATE KEY", Bytes: must(x509.MarshalPKCS8PrivateKey(key))}
	return all
}

func TestHidePasswords(t *testing.T) {
	for text, want := range map[string]string{
		"http://bob:pw@h:1":                        "http://(not shown)@h:1",
		`invalid "https://bob:p@s/s@h:1/x": no`:    `invalid "https://(not shown)@h:1/x": no`,
		"redis://:pw@h and postgres://a:b@h":       "redis://(not shown)@h and postgres://(not shown)@h",
		"http://h:1/x?mail=bob@example.com":        "http://h:1/x?mail=bob@example.com",
		"https://h/a:b@c":                          "https://h/a:b@c",
		"ssh://git@h:22/x":                         "ssh://git@h:22/x",
		"spiffe://example.com/billing, root@h:123": "spiffe://example.com/billing, root@h:123",
	} {
		if got := secret.Hide(text); got != want {
			t.Errorf("%s became %s, want %s", text, got, want)
		}
	}
	if got := secret.Suspect(`invalid endpoints "bob:pw@h:1"`); got != `invalid endpoints "(not shown)@h:1"` {
		t.Error(got)
	}
	for text, want := range map[string]bool{"bob:pw@h:1": true, "bob:pw@h": true, "root@h:1": false, "/a/b:c@d": false, "": false, "n1.pem": false} {
		if secret.IsLogin(text) != want {
			t.Errorf("%q is a login: %v", text, !want)
		}
	}
}

// Names, hashes, identities and metrics must stay readable in logs.
func TestHideKeepsOrdinaryText(t *testing.T) {
	for _, text := range []string{
		"", "sema_", "sema_log_level is below 2", "sema_raft_commit_seconds_bucket sema_p99_milliseconds_total",
		"sha256:9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08", "sema_Nightly-Report", "sema_BillingNightlyRun",
		"0f8fad5b-d9cb-469f-a165-70867728950e", "root@host7:4711", "tenant:bob@example.com", "name=AKz8fQ2mWx7LpR4t owner=bob",
		"-----BEGIN CERTIFICATE-----\nMIIBszCCAVmgAwIBAgIQ\n-----END CERTIFICATE-----",
		"/private/var/folders/zz/zyxvpxvq6csfxvn_n0000000000000/T/TestServe1234567/001",
	} {
		if got := secret.Hide(text); got != text || secret.Find(text) != "" {
			t.Errorf("%q became %q", text, got)
		}
	}
}

func TestFind(t *testing.T) {
	for text, want := range map[string]string{
		newToken(1):                           "an access token",
		"-" + newToken(2) + ",":               "an access token",
		newToken(1)[5:]:                       "an access token",
		newToken(1)[:50]:                      "", // a name may look like this
		"http://a:b@c":                        "",
		"/etc/sema/token":                     "",
		"-----BEGIN PRIVATE KEY-----\nMC4CAQ": "a private key",
	} {
		if got := secret.Find(text); got != want {
			t.Errorf("%q has %q, want %q", text, got, want)
		}
	}
}

func TestWriter(t *testing.T) {
	var b bytes.Buffer
	token := newToken(1)
	w := secret.Writer(&b)
	for _, line := range []string{"a line\n", token + "\n"} {
		if n, err := w.Write([]byte(line)); n != len(line) || err != nil {
			t.Errorf("%d, %v", n, err)
		}
	}
	if b.String() != "a line\n(not shown)\n" {
		t.Errorf("%q", b.String())
	}
}

// Something that does not look like a path may be the secret itself, and is hidden.
func TestFileError(t *testing.T) {
	for path, shown := range map[string]bool{"hunter2": false, "no/such": true, "billing.token": true} {
		_, err := os.Open(path)
		got := secret.FileError(err)
		if !os.IsNotExist(err) || strings.Contains(got.Error(), path) != shown || !strings.Contains(got.Error(), "no such file") {
			t.Errorf("%s: %v", path, got)
		}
	}
}

func BenchmarkHide(b *testing.B) {
	line := `2026-12-24T01:02:03.456Z [INFO]  semanode.raft: entering follower state: follower="Node at 10.0.0.1:7373 [Follower]" leader-address= leader-id= name=billing/invoices-2026-12-24`
	b.SetBytes(int64(len(line)))
	b.ReportAllocs()
	for b.Loop() {
		if secret.Hide(line) != line {
			b.Fatal("changed")
		}
	}
}

func TestContainsTokenNeedsPrefixAndChecksum(t *testing.T) {
	for n := range 50 {
		token := newToken(n)
		digits := strings.TrimPrefix(token, secret.TokenPrefix)
		for text, want := range map[string]bool{
			token:                             true,
			"jobs/" + token + "/1":            true,
			"x" + token + "y":                 true,
			"sema_" + token:                   true,
			"sema_" + digits[:40] + token:     true,
			digits:                            false,
			"a-long-prefix/" + digits:         false,
			token[:len(token)-1]:              false,
			"sema_" + digits[1:] + "sema_":    false,
			strings.Repeat("sema_", 100):      false,
			"sema_" + strings.ToLower(digits): false,
		} {
			if got := secret.ContainsToken(text); got != want {
				t.Errorf("%q: got %v, want %v", text, got, want)
			}
		}
	}
}

func BenchmarkContainsToken(b *testing.B) {
	for _, size := range []int{32, 512} {
		name := strings.Repeat("orders/s", size/8)
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			for b.Loop() {
				secret.ContainsToken(name)
			}
		})
	}
}
