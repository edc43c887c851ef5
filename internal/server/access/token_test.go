package access_test

import (
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/lib/text/secret"
	"github.com/semanode/sema/internal/server/access"
	"github.com/semanode/sema/internal/testutil/fuzz"
)

func TestTokens(t *testing.T) {
	seen := map[access.Token]bool{}
	for range 1000 {
		token := access.NewToken()
		if seen[token] {
			t.Fatal("NewToken returned a duplicate")
		}
		seen[token] = true
		parsed, err := access.ParseToken(string(token))
		if err != nil || parsed != token {
			t.Fatalf("%q: %q, %v", token, parsed, err)
		}
		if h, ok := access.ParseHash(token.Hash().String()); !ok || h != token.Hash() {
			t.Fatalf("%v: %v, %v", token.Hash(), h, ok)
		}
		// The hash is the one that sha256sum prints for the token.
		if want := fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(token))); token.Hash().String() != want {
			t.Fatalf("%v, want %s", token.Hash(), want)
		}
	}
}

// Changing any character invalidates a token, and the error does not show it.
func TestDamagedTokens(t *testing.T) {
	token := string(access.NewToken())
	for i := range token {
		for _, c := range []string{"", "A", "-", "=", "\n", "é"} {
			damaged := token[:i] + c + token[i+1:]
			if damaged == token {
				continue
			}
			_, err := access.ParseToken(damaged)
			if !errors.Is(err, sema.ErrInvalid) || strings.Contains(err.Error(), damaged) {
				t.Fatalf("%q: %v", damaged, err)
			}
		}
	}
}

func FuzzParseToken(tf *testing.F) {
	f := fuzz.New(tf, 20_000)
	f.Add("sema_" + strings.Repeat("A", 48))
	f.Add("sema_" + strings.Repeat("-", 47) + "=")
	f.Add("")
	token := access.Token(secret.NewToken([secret.TokenRandom]byte{1, 2, 3}))
	f.Add(string(token))
	f.Add(token.Hash().String())
	f.Fuzz(func(t *testing.T, text string) {
		if token, err := access.ParseToken(text); err == nil && string(token) != text {
			t.Errorf("%q became %q", text, token)
		}
		if h, ok := access.ParseHash(text); ok && h.String() != text {
			t.Errorf("%q became %v", text, h)
		}
	})
}

// While both hashes are in the file, both tokens are accepted. No other token is, even if its hash has
// the same prefix.
func TestTokenRotation(t *testing.T) {
	old := access.NewToken()
	renewed := access.NewToken()
	revoked := access.NewToken()
	near := revoked.Hash()
	near[len(near)-1] ^= 1 // in the same hash bucket, and different in the last bit only
	p := parse(t, `
identities:
  - {name: a, tokens: ["`+old.Hash().String()+`", "`+renewed.Hash().String()+`"]}
  - {name: b, tokens: ["`+near.String()+`"]}
rules: []`)
	for _, token := range []access.Token{old, renewed} {
		if id, err := p.ByToken(string(token)); err != nil || id.Name() != "a" {
			t.Errorf("%v: %v", id, err)
		}
	}
	for _, token := range []string{string(revoked), string(access.NewToken()), "", "sema_", old.Hash().String()} {
		id, err := p.ByToken(token)
		leaksToken := err != nil && token != "" && strings.Contains(err.Error(), token)
		if !errors.Is(err, sema.ErrUnauthenticated) || id != nil || leaksToken {
			t.Errorf("%q: %v, %v", token, id, err)
		}
	}
}

func TestCertificates(t *testing.T) {
	p := parse(t, `
identities:
  - {name: a, certificate: {cn: [a], dns: [a.example.com, both.example.com], uri: ["spiffe://x/a"]}}
  - {name: b, certificate: {dns: [b.example.com]}}
rules: []`)
	uri := func(text string) []*url.URL {
		u, err := url.Parse(text)
		if err != nil {
			t.Fatal(err)
		}
		return []*url.URL{u}
	}
	for name, tc := range map[string]struct {
		cert x509.Certificate
		want string
	}{
		"cn":                   {x509.Certificate{Subject: pkix.Name{CommonName: "a"}}, "a"},
		"dns":                  {x509.Certificate{DNSNames: []string{"other", "b.example.com"}}, "b"},
		"uri":                  {x509.Certificate{URIs: uri("spiffe://x/a")}, "a"},
		"all of one":           {x509.Certificate{Subject: pkix.Name{CommonName: "a"}, DNSNames: []string{"a.example.com"}, URIs: uri("spiffe://x/a")}, "a"},
		"of two":               {x509.Certificate{Subject: pkix.Name{CommonName: "a"}, DNSNames: []string{"b.example.com"}}, ""},
		"of one, two and one":  {x509.Certificate{DNSNames: []string{"a.example.com", "b.example.com", "both.example.com"}}, ""},
		"a dns name as cn":     {x509.Certificate{Subject: pkix.Name{CommonName: "a.example.com"}}, ""},
		"a cn as dns name":     {x509.Certificate{DNSNames: []string{"a"}}, ""},
		"none":                 {x509.Certificate{}, ""},
		"another uri":          {x509.Certificate{URIs: uri("spiffe://x/a/b")}, ""},
		"the name, not its cn": {x509.Certificate{Subject: pkix.Name{CommonName: "b"}}, ""},
	} {
		id, err := p.ByCertificate(&tc.cert)
		switch {
		case tc.want == "" && !errors.Is(err, sema.ErrUnauthenticated), tc.want != "" && err != nil, id != nil && id.Name() != tc.want:
			t.Errorf("%s: %v, %v", name, id, err)
		}
	}
}
